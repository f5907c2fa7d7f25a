import JSONRPC
import Testing

@Suite("ParsedBody")
struct ParsedBodyTests {
  @Test("only a large body is offloaded, and its id keeps its spelling", arguments: [(1000, 0), (300_000, 1)])
  func offloading(padding: Int, offloads: Int) async {
    let call = #"{"jsonrpc":"2.0","id":1e2,"method":"subtract","params":[5,3]}"#
    let body = Array(call.utf8) + repeatElement(UInt8(ascii: " "), count: padding)
    await confirmation(expectedCount: offloads) { offloaded in
      let answer = await Dispatcher(methods: Calculator.methods).dispatch(body, context: ()) { parse in
        offloaded()
        return parse()
      }
      #expect(answer?.bytes == Array(#"{"jsonrpc":"2.0","id":1e2,"result":2}"#.utf8))
    }
  }
}
