import ExactText
import JSONRPC

/// Why a list gives no items.
package struct ListFault: Error {
  /// Continues "the list from job ID".
  package var remark = ""
  /// Set if it could not be read now.
  var failure: SupervisorError?

  init(_ remark: String) { self.remark = remark }
  init(_ failure: SupervisorError) { self.failure = failure }
}

/// Parses the items that a job has computed for an array.
package enum ComputedList {
  private static let maximumItemBytes = 4096
  /// The largest list, with room for line breaks and blank lines.
  static let maximumBytes = Branch.ItemSource.maximumItems * (maximumItemBytes + 100)

  package static func items(of output: [UInt8], atMost maximum: Int) throws(ListFault) -> [String] {
    guard output.count <= maximumBytes else { throw ListFault("has more than \(maximumBytes) bytes") }
    guard let text = String(validating: output.dropFirst(output.beginsWithByteOrderMark ? 3 : 0), as: UTF8.self)
    else { throw ListFault("is not UTF-8") }
    return try checked(ItemLines(text), "line", atMost: maximum)
  }

  package static func items(ofJSON value: [UInt8], atMost maximum: Int) throws(ListFault) -> [String] {
    guard value.count <= maximumBytes else { throw ListFault("has more than \(maximumBytes) bytes") }
    guard let elements = (try? JSON.parse(value))?.arrayValue else {
      throw ListFault("is no list; return one from the task")
    }
    return try checked(elements.enumerated().map { ($0 + 1, $1.stringValue ?? $1.text) }, "item", atMost: maximum)
  }

  private static func checked(
    _ entries: some Sequence<(number: Int, text: String)>, _ noun: String, atMost maximum: Int
  )
    throws(ListFault) -> [String]
  {
    var (items, count) = ([String](), 0)
    for (number, text) in entries {
      count += 1
      guard count <= maximum else { continue }
      guard !text.hasZeroByte else { throw ListFault("has a NUL in \(noun) \(number)") }
      guard text.utf8.count <= maximumItemBytes else {
        throw ListFault("has more than \(maximumItemBytes) bytes in \(noun) \(number)")
      }
      items.append(text)
    }
    guard count > maximum else { return items }
    let limit = Branch.ItemSource.maximumItems
    let remedy =
      count > limit ? "max can be at most \(limit), so put several in one \(noun)" : "raise it and resume the run"
    throw ListFault("has \(count) \(noun)s, but the array's max is \(maximum); \(remedy)")
  }
}
