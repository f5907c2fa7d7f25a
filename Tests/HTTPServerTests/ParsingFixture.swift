@testable import HTTPServer

/// Parses an HTTP/1.1 head with the given header lines.
func makeHead(_ fields: String..., target: String = "/", method: HTTPMethod = .get) throws -> RequestHead {
  try Array("GET \(target) HTTP/1.1\r\n\(fields.joined(separator: "\r\n"))\r\n\r\n".utf8).withUnsafeBytes {
    try RequestHead($0, method: method, version: 11, maxTargetBytes: 100, wantsOrigin: true)
  }
}

/// Returns the status of the `Refusal` that `body` throws, or `nil` if it throws none.
func refusedStatus<Value>(_ body: () throws -> Value) -> Int? {
  if case .failure(let refusal as Refusal) = Result(catching: body) { refusal.status } else { nil }
}
