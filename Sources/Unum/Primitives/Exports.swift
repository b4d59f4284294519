// `UnumTypes` and `UnumCore` are not products. This library exports their public types, so that users write one import.

@_exported public import UnumTypes

@_exported public import enum UnumCore.EncryptionMode
