// `UnumTypes` is not a product. This library exports it, so that users write one import.

@_exported public import UnumTypes
