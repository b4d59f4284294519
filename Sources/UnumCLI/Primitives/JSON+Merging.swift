import UnumText

extension JSON {
  private struct MergedObject: Encodable {
    let parts: [any Encodable]

    func encode(to encoder: any Encoder) throws {
      for part in parts { try part.encode(to: encoder) }
    }
  }

  /// Encodes the fields of several objects as one object. A nil part has no fields.
  static func text(merging parts: (any Encodable)?...) -> String {
    text(MergedObject(parts: parts.compactMap(\.self)))
  }
}
