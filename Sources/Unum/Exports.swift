// `UnumCore` is not a package product, so this library re-exports the core's types that appear in its API.

@_exported public import struct UnumCore.Address
@_exported public import enum UnumCore.AgreementProblem
@_exported public import struct UnumCore.AgreementStatus
@_exported public import enum UnumCore.Convergence
@_exported public import enum UnumCore.CopyGoal
@_exported public import enum UnumCore.DefaultPort
@_exported public import enum UnumCore.EncryptionMode
@_exported public import struct UnumCore.KeyID
@_exported public import struct UnumCore.Member
@_exported public import enum UnumCore.MemberEvent
@_exported public import enum UnumCore.MemberStatus
@_exported public import enum UnumCore.NodeState
@_exported public import struct UnumCore.Receipt
@_exported public import struct UnumCore.Stamp
@_exported public import struct UnumCore.StampSequence
@_exported public import struct UnumCore.StatusSnapshot
@_exported public import struct UnumCore.StoreError
@_exported public import protocol UnumCore.ValueStore
@_exported public import enum UnumCore.VoterState
@_exported public import struct UnumCore.VoterStatus
@_exported public import struct UnumCore.Write
@_exported public import struct UnumCore.WriteResult
