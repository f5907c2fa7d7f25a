import JSONRPC
import Supervisor

extension NodeSpace {
  var json: JSON {
    func number(_ bytes: Int?) -> JSON { bytes.map { JSON.int(Int64($0)) } ?? .null }
    return [
      "node": .string(node.rawValue), "store_bytes": number(store.bytes), "reusable_bytes": number(store.reusableBytes),
      "free_bytes": number(volume?.free), "total_bytes": number(volume?.total), "full": .bool(store.isFull),
    ]
  }
}
