import ExactText
import HTTPServer
import Supervisor

extension HTTPRequest {
  /// The fields of the query, decoded like those of a form.
  var queryFields: [String: String] {
    var fields: [String: String] = [:]
    for (name, value) in String(target.drop { $0 != "?" }.dropFirst()).assignments(separatedBy: "&") {
      fields[name] = JobOptions.decoded(value.utf8.map { $0 == UInt8(ascii: "+") ? 0x20 : $0 })
    }
    return fields
  }
}
