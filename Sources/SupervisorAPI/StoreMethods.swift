import JSONRPC

// Methods about the store of the node that receives the call.

extension SupervisorAPI {
  var storeMethods: [String: Method<APICall>] {
    [
      "store.confirm_clock": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        _ = try authenticator.require([.admin], params, call, fields: ["secret"])
        return ["confirmed_seconds": .int(await confirmClock() / 1000)]
      }
    ]
  }
}
