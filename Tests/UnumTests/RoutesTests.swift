// The HTTP surface as a table.

import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads) struct RoutesTests {
  private func outcome(
    _ method: String, _ target: String, accept: String? = nil
  ) -> Result<RoutedRequest, HTTPError> {
    do throws(HTTPError) {
      return .success(try Routes.route(method: method, target: target, accept: accept))
    } catch {
      return .failure(error)
    }
  }

  private func httpError(_ method: String, _ target: String) throws -> HTTPError {
    guard case .failure(let error) = outcome(method, target) else {
      throw TableError(text: "\(method) \(target) was accepted")
    }
    return error
  }

  private struct TableError: Error { var text: String }

  @Test(arguments: [
    ("GET", "/get", Command.get),
    ("HEAD", "/get", .get),
    ("GET", "http://node.example:8080/get", .get),
    ("GET", "/get#fragment", .get),
    ("GET", "/set/5", .set(5)),
    ("POST", "/set/5", .set(5)),
    ("PUT", "/set/5", .set(5)),
    ("GET", "/set/+5", .set(5)),
    ("GET", "/set/%2B5", .set(5)),
    ("GET", "/set/-5", .set(-5)),
    ("GET", "/set/007", .set(7)),
    ("GET", "/set/9223372036854775807", .set(.max)),
    ("GET", "/set/-9223372036854775808", .set(.min)),
    ("POST", "/notify/7/3?notifier=go", .notify(Stamp(generation: 3, value: 7), by: "go")),
    (
      "POST", "/notify/7/3?notifier=go&lineage=0123456789abcdefFEDCBA9876543210",
      .notify(
        Stamp(generation: 3, value: 7), Lineage(recent: 0x0123_4567_89AB_CDEF, older: 0xFEDC_BA98_7654_3210), by: "go")
    ),
    ("GET", "/notify/-7/3", .notify(Stamp(generation: 3, value: -7), by: "")),
    ("POST", "/notify/7/3?a=b&notifier=a%20b%2Fc+d%", .notify(Stamp(generation: 3, value: 7), by: "a b/c d%")),
    ("POST", "/notify/0/18446744073709551615", .notify(Stamp(generation: .max, value: 0), by: "")),
    ("GET", "/members", .members),
    ("GET", "/livez", .livez),
    ("GET", "/readyz", .readyz),
    ("GET", "/metrics", .metrics),
    ("GET", "/watch", .watch(after: nil, [])),
    ("GET", "/watch?members", .watch(after: nil, .members)),
    ("GET", "/watch?log&members&after=7.5", .watch(after: Stamp(generation: 7, value: 5), [.members, .log])),
    ("GET", "/", .summary),
    ("GET", "/openapi.json", .openapi),
    ("OPTIONS", "/get", .options(["GET", "HEAD", "OPTIONS"])),
    ("OPTIONS", "/set/x", .options(["GET", "POST", "PUT", "OPTIONS"])),
    ("OPTIONS", "/set", .options(["POST", "PUT", "OPTIONS"])),
    ("OPTIONS", "/notify", .options(["GET", "POST", "OPTIONS"])),
    ("OPTIONS", "*", .options(["GET", "HEAD", "POST", "PUT", "OPTIONS"])),
  ])
  func `each route is understood`(method: String, target: String, command: Command) {
    #expect(outcome(method, target) == .success(RoutedRequest(command: command, form: .text)))
  }

  @Test(arguments: [
    "", "0", String(repeating: "0", count: 31), String(repeating: "0", count: 33),
    "%2B" + String(repeating: "0", count: 31),
    String(repeating: "g", count: 32), String(repeating: "é", count: 16),
  ])
  func `a malformed lineage is refused in one sentence`(text: String) throws {
    let error = try httpError("POST", "/notify/7/3?lineage=\(text)")
    #expect(error.status == .badRequest && error.route == .notify)
    #expect(error.sentence.hasPrefix("A lineage is 32 hexadecimal digits, and "))
  }

  @Test(arguments: [Lineage.unknown, Lineage(recent: 1, older: .max), Lineage(recent: .max, older: 1 << 63)])
  func `a lineage is read as it was written`(lineage: Lineage) {
    #expect(lineage.text.count == 32 && Lineage(text: lineage.text) == lineage)
  }

  @Test(arguments: [
    "/set/abc", "/set/9223372036854775808", "/set/-9223372036854775809", "/set/1.5", "/set/0x5",
    "/set/ 5", "/set/5/6", "/set/%35%00", "/set/--5", "/set/٣",
  ])
  func `anything but a 64-bit integer is refused with the value and the limits`(target: String) throws {
    let error = try httpError("GET", target)
    #expect(error.status == .badRequest)
    #expect(error.route == .set)
    #expect(error.sentence.contains("-9223372036854775808 to 9223372036854775807"))
  }

  @Test(arguments: [
    ("/set/5?wait=majority", CopyGoal.majority, 2000), ("/set/5?wait=all&timeout=500ms", .all, 500),
    ("/set/5?timeout=3&wait=2", .count(2), 3000),
  ])
  func `a write may ask for copies`(target: String, goal: CopyGoal, milliseconds: Int) {
    let copies = CopiesWanted(goal: goal, time: .milliseconds(milliseconds))
    #expect(outcome("PUT", target) == .success(RoutedRequest(command: .set(5), form: .text, copies: copies)))
  }

  @Test(arguments: [
    "/set/5?wait", "/set/5?wait=most", "/set/5?wait=0", "/set/5?wait=-1", "/set/5?wait=%2B2", "/set/5?wait=2&timeout=x",
    "/set/5?wait=2&timeout=301s",
  ])
  func `a malformed request for copies is refused before anything is written`(target: String) throws {
    let error = try httpError("PUT", target)
    #expect(error.status == .badRequest && error.route == .set)
    #expect(error.sentence.hasPrefix("Nothing was written: "))
  }

  @Test func `a notify waits for no copies`() throws {
    let error = try httpError("POST", "/notify/7/3?wait=all")
    #expect(error.status == .badRequest && error.route == .notify)
  }

  @Test func `a refused value is named`() throws {
    #expect(try httpError("GET", "/set/abc").sentence.contains("\"abc\""))
    for none in ["/set", "/set/"] {
      #expect(try httpError("GET", none).sentence.hasPrefix("Nothing was written, because there is no value"))
      #expect(outcome("POST", none) == .success(RoutedRequest(command: .setBody, form: .text)))
    }
  }

  @Test func `a refused value is cut short and made harmless to terminals`() throws {
    let hostile = try httpError("GET", "/set/%1B%5B2J%0Aforged").sentence
    #expect(hostile.contains(#"\u{1B}[2J\u{A}forged"#))
    #expect(hostile.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F })
    let long = try httpError("GET", "/set/" + String(repeating: "x", count: 4000)).sentence
    #expect(long.contains(String(repeating: "x", count: 64) + "…"))
    #expect(long.utf8.count < 300)
  }

  @Test(arguments: [
    "/notify/7", "/notify/7/3/4", "/notify/", "/notify/x/3", "/notify/7/x", "/notify/7/-1", "/notify/7/",
    "/notify/7/18446744073709551616", "/notify/9223372036854775808/3",
  ])
  func `a malformed notify is refused`(target: String) throws {
    let error = try httpError("POST", target)
    #expect(error.status == .badRequest)
    #expect(error.route == .notify)
  }

  @Test func `a notifier is cut to the length of a name between two characters`() throws {
    let target = "/notify/7/3?notifier=" + String(repeating: "%C3%A9", count: 40)
    guard case .success(let routed) = outcome("POST", "\(target)"), case .notify(_, _, let name) = routed.command else {
      Issue.record("refused")
      return
    }
    #expect(name == String(repeating: "é", count: Wire.maximumName / 2))
  }

  @Test(arguments: [
    "", "*", "/nothing", "/other", "/summary", "/openapi", "/get/", "/get/5", "/GET", "//get", "get", "https://a/get",
    "/members/x",
  ])
  func `an unknown path is not found`(target: String) throws {
    #expect(try httpError("GET", target).status == .notFound)
  }

  @Test(arguments: [
    ("POST", "/get", "GET, HEAD, OPTIONS"), ("DELETE", "/members", "GET, HEAD, OPTIONS"),
    ("HEAD", "/set/5", "GET, POST, PUT, OPTIONS"), ("DELETE", "/set/5", "GET, POST, PUT, OPTIONS"),
    ("PATCH", "/set/x", "GET, POST, PUT, OPTIONS"), ("PUT", "/notify/7/3", "GET, POST, OPTIONS"),
    ("HEAD", "/notify/7/3", "GET, POST, OPTIONS"), ("get", "/get", "GET, HEAD, OPTIONS"),
    ("GET", "/set", "POST, PUT, OPTIONS"), ("POST", "/", "GET, HEAD, OPTIONS"),
    ("POST", "/openapi.json", "GET, HEAD, OPTIONS"),
  ])
  func `the error for a wrong method lists the right ones`(method: String, target: String, allow: String) throws {
    let error = try httpError(method, target)
    #expect(error.status == .methodNotAllowed)
    #expect(error.allow == allow)
  }

  @Test(arguments: [
    ("/get", "application/json" as String?, Form.json),
    ("/get", "text/html, Application/JSON;q=0.5", .json),
    ("/get", "application/problem+json", .json),
    ("/get", "application/json; q=0", .text),
    ("/get", "application/json;q=0.000, */*", .text),
    ("/get", "*/*", .text),
    ("/get", "text/html,application/xhtml+xml,*/*;q=0.8", .text),
    ("/get", "application/jsonx", .text),
    ("/get?format=json", nil, .json),
    ("/get?format=json", "text/plain", .json),
    ("/get?x=1&format=text", "application/json", .text),
    ("/get?format=xml", "application/json", .json),
  ])
  func `the form follows the parameter, then Accept`(target: String, accept: String?, form: Form) {
    #expect(outcome("GET", target, accept: accept) == .success(RoutedRequest(command: .get, form: form)))
  }

  @Test func `an error has the form that was asked for`() throws {
    #expect(try httpError("GET", "/set/x?format=json").form == .json)
    #expect(try httpError("GET", "/nowhere?format=json").form == .json)
  }
}
