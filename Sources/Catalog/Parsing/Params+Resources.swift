import JSONRPC
import JobModel

extension Params {
  /// An amount is a number or text.
  func resources(_ field: String = "resources") throws(JSONRPCError) -> ResourceAmounts? {
    guard let given = optional(field) else { return nil }
    guard let members = given.objectValue?.members, members.count <= 1000 else {
      throw invalid(field, expected: #"an object such as {"cpus": 4, "memory": "8GiB", "gpus": 1}"#)
    }
    var amounts = ResourceAmounts()
    for (name, value) in members {
      let text = value.stringValue ?? (value.doubleValue == nil ? "" : value.text)
      do throws(ResourceAmounts.Invalid) { try amounts.set(name, to: text.utf8.count <= 256 ? text : "") } catch {
        throw try params(field).invalid(name, expected: error.expected)
      }
    }
    return amounts
  }
}
