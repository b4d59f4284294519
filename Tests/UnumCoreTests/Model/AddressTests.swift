// How addresses are parsed, written, classified and ordered.

import Testing

@testable import UnumCore

struct AddressTests {
  @Test func `an address is read exactly as it is written`() {
    for text in ["10.0.0.1:7946", "[::]:0", "[::1]:1", "[fd00::]:2", "[fd00::a:1]:3", "[1:2:3:4:5:0:7:8]:65535"] {
      #expect(Address(text: text)?.description == text)
    }
    for text in ["", ":1", "[:1", "a:1", "1.2.3:1", "1.2.3.4.5:1", "1.2.3.4", "[x:x::]:1", "[1:2:3:4:5:6:7:8:9]:1"] {
      #expect(Address(text: text) == nil, "\(text)")
    }
  }

  @Test func `two addresses differ if either half of the host or the port does`() {
    let addresses = ["[fd00::1]:1", "[fd01::1]:1", "[fd00::2]:1", "[fd00::1]:2"].map { Address(text: $0)! }
    for address in addresses {
      let equalAddresses = addresses.filter { $0 == address }
      #expect(equalAddresses.count == 1)
    }
  }

  /// RFC 5952's rules, with a case or two for each.
  @Test(
    arguments: [
      (0x2001_0DB8_0000_0000, 0x0000_0000_0000_0001, "[2001:db8::1]:7946"),
      // 4.1: no leading zeros.
      (0x2001_0DB8_0001_0203, 0x0405_0060_0700_8000, "[2001:db8:1:203:405:60:700:8000]:7946"),
      // 4.2.1: shortened as much as possible.
      (0x2001_0DB8_0000_0000, 0x0000_0000_0002_0001, "[2001:db8::2:1]:7946"),
      // 4.2.2: one group of zeros is not shortened.
      (0x2001_0DB8_0000_0001, 0x0001_0001_0001_0001, "[2001:db8:0:1:1:1:1:1]:7946"),
      // 4.2.3: the longest run, and the first of equal ones.
      (0x2001_0000_0000_0001, 0x0000_0000_0000_0001, "[2001:0:0:1::1]:7946"),
      (0x2001_0DB8_0000_0000, 0x0001_0000_0000_0001, "[2001:db8::1:0:0:1]:7946"),
      // 4.3: lower case.
      (0xFD00_ABCD_0000_0000, 0xFFFF_0000_0000_0000, "[fd00:abcd:0:0:ffff::]:7946"),
      (0, 1, "[::1]:7946"), (0, 0, "[::]:7946"), (0xFE80_0000_0000_0000, 0, "[fe80::]:7946"),
      (0xFFFF_FFFF_FFFF_FFFF, 0xFFFF_FFFF_FFFF_FFFF, "[ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff]:7946"),
      // The mapped form is IPv4.
      (0, 0xFFFF_0A00_0001, "10.0.0.1:7946"), (0, 0xFFFF_FFFF_FFFF, "255.255.255.255:7946"),
    ] as [(UInt64, UInt64, String)])
  func `addresses are written as RFC 5952 recommends`(high: UInt64, low: UInt64, text: String) {
    #expect(Address(high: high, low: low, port: 7946).description == text)
  }

  @Test func `the mapped form of an IPv4 address is that address`() {
    #expect(Address(high: 0, low: 0xFFFF_0A00_0001, port: 1) == Address(ipv4: 0x0A00_0001, port: 1))
    #expect(Address(ipv4: 0x0A00_0001, port: 1).isIPv4)
    #expect(!Address(high: 0, low: 0x0A00_0001, port: 1).isIPv4)
    #expect(!Address(high: 1, low: 0xFFFF_0A00_0001, port: 1).isIPv4)
  }

  @Test func `nothing is sent to port 0, nor to unspecified, multicast or broadcast addresses`() {
    let portZero = ["10.0.0.1:0", "[2001:db8::1]:0"]
    let unspecified = ["0.0.0.0:1", "0.0.0.1:1", "[::]:1"]
    let multicast = ["224.0.0.1:1", "239.255.255.255:1", "[ff02::1]:1"]
    let broadcast = ["255.255.255.255:1"]
    for text in portZero + unspecified + multicast + broadcast {
      #expect(Address(text: text)?.isValidDestination == false, "\(text)")
    }
    let reserved = ["240.0.0.0:1", "255.255.255.254:1"]
    for text in ["10.0.0.1:7946", "127.0.0.1:1", "223.255.255.255:1", "[::1]:1", "[fe80::1]:1"] + reserved {
      #expect(Address(text: text)?.isValidDestination == true, "\(text)")
    }
  }

  @Test func `only 127.x.x.x and ::1 are loopback`() {
    for text in ["127.0.0.1:1", "127.255.255.255:1", "[::1]:1"] {
      #expect(Address(text: text)?.isLoopback == true, "\(text)")
    }
    for text in ["128.0.0.1:1", "[::2]:1"] {
      #expect(Address(text: text)?.isLoopback == false, "\(text)")
    }
    #expect(!Address(high: 1, low: 1, port: 1).isLoopback)
  }

  @Test func `addresses are ordered by their bytes and then by port`() {
    // An IPv4 address sorts as its mapped form, ::ffff:a.b.c.d.
    let ascending = [
      Address(high: 0, low: 1, port: 9), Address(ipv4: 1, port: 1), Address(ipv4: 1, port: 2),
      Address(ipv4: 2, port: 1), Address(high: 1, low: 0, port: 1),
    ]
    for (indexOfA, a) in ascending.enumerated() {
      for (indexOfB, b) in ascending.enumerated() { #expect((a < b) == (indexOfA < indexOfB)) }
    }
  }
}
