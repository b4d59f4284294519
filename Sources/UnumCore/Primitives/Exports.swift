// The core's only import. It is exported, so all files of the core and of its users see stamps, writes and addresses.

@_exported public import UnumTypes
