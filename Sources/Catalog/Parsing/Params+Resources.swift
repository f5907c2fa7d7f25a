import JSONRPC
import JobModel

extension Params {
  /// The field `resources`. An amount is a number or text.
  func resources() throws(JSONRPCError) -> ResourceAmounts? {
    guard let given = optional("resources") else { return nil }
    guard let members = given.objectValue?.members, members.count <= 1000 else {
      throw invalid("resources", expected: #"an object such as {"cpus": 4, "memory": "8GiB", "gpus": 1}"#)
    }
    var amounts = ResourceAmounts()
    for (name, value) in members {
      let text = value.stringValue ?? (value.doubleValue == nil ? "" : value.text)
      do throws(ResourceAmounts.Invalid) { try amounts.set(name, to: text.utf8.count <= 256 ? text : "") } catch {
        throw try params("resources").invalid(name, expected: error.expected)
      }
    }
    return amounts
  }
}
