import JSONRPC
import JobModel

extension JSONRPCError {
  /// Builds `invalidParams` (-32602) from a reason that continues the field's name, such as "must not be empty".
  package static func invalidField(_ field: String, _ reason: String) -> JSONRPCError {
    JSONRPCError(
      code: ErrorCode.invalidParams, message: "Invalid params: \(field) \(reason)",
      data: ["field": .string(field), "expected": .string(reason)])
  }

  /// The path of the field at fault, and the rest of the message, to follow the user's own name for that field.
  package var fault: (field: String, remark: String)? {
    guard let field = data?["field"]?.stringValue, let rest = MessageText.after(field: field, in: message) else {
      return nil
    }
    return (field, String(rest))
  }
}
