# The Swift Package Index renders these libraries' documentation. It would otherwise build on macOS, which is untried.
version: 1
builder:
  configs:
    - platform: linux
      documentation_targets: [Unum, UnumHTTP, UnumHummingbird, UnumClient]
