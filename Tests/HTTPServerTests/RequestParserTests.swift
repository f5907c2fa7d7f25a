import Testing

@testable import HTTPServer

struct RequestParserTests {
  @Test(arguments: [(1000, 1000..<10_000), (100_000, 1_000_000..<1_100_000)])
  func `a body gets its whole buffer once a sixteenth has arrived`(sent: Int, capacity: Range<Int>) {
    let head = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n"
    var bytes = ArraySlice((head + String(repeating: "x", count: sent)).utf8)
    let parser = RequestParser(limits: HTTPServerConfiguration(), wantsOrigin: false)
    while !bytes.isEmpty { bytes.removeFirst(bytes.withUnsafeBytes { parser.parse($0) }.0) }
    #expect(capacity.contains(parser.takeBody().capacity))
  }

  @Test(arguments: [1, 7, 1000]) func `pipelined requests keep their own bodies, however reads are cut`(size: Int) {
    let start = "POST / HTTP/1.1\r\nHost: a\r\n"
    // The second head repeats the first, so a large read finds it in the cache.
    let rests = [
      "Content-Length: 3\r\n\r\none", "Content-Length: 3\r\n\r\ntwo",
      "Transfer-Encoding: chunked\r\n\r\n2\r\nth\r\n3\r\nree\r\n0\r\n\r\n",
    ]
    var bytes = ArraySlice(rests.map { start + $0 }.joined().utf8)
    let parser = RequestParser(limits: HTTPServerConfiguration(), wantsOrigin: false)
    var bodies: [String] = []
    while !bytes.isEmpty {
      let (consumed, step) = bytes.prefix(size).withUnsafeBytes { parser.parse($0) }
      bytes.removeFirst(consumed)
      if case .refused = step { break }
      if case .message = step { bodies.append(String(decoding: parser.takeBody(), as: UTF8.self)) }
    }
    #expect(bodies == ["one", "two", "three"])
    #expect(parser.heldBytes == 0)
  }
}
