/// The header fields with which a notify asks its receiver for its UDP address, which identifies a member. A status
/// alone would not tell whether the member has responded, or something else that now has the member's HTTP address.
package enum AddressField {
  /// The request's field, with the value `true`.
  package static let request = "Unum-Want-Address"
  /// The response's field, with the address that the node advertises.
  package static let response = "Unum-Address"
}
