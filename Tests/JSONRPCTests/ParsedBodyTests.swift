import JSONRPC
import Synchronization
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

  @Test("a body of many values is also freed off the loop, after its method has run")
  func freeing() async {
    let values = Array(repeating: "[12345678901234]", count: 20_000).joined(separator: ",")
    let call = #"{"jsonrpc":"2.0","id":1,"method":"count","params":[[\#(values)]]}"#
    let steps = Mutex<[String]>([])
    let count = Method<Void>(parameters: ["values"]) { params, _ in
      steps.withLock { $0.append("method") }
      return .int(Int64(params.object["values"]?.arrayValue?.count ?? 0))
    }
    let answer = await Dispatcher(methods: ["count": count]).dispatch(Array(call.utf8), context: ()) { work in
      steps.withLock { $0.append("offload") }
      return work()
    }
    #expect(answer?.bytes == Array(#"{"jsonrpc":"2.0","id":1,"result":20000}"#.utf8))
    #expect(steps.withLock { $0 } == ["offload", "method", "offload"])
  }
}
