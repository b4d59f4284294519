/// This release of Unum.
enum Release {
  static let version = "0.2.0"
}
