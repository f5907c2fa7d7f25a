/// A call between nodes: its identifier on the wire, and the types of its arguments and its response.
///
/// Each is `Void`, a `WireValue`, or a tuple of them. Declare a call once, as a constant, since a `CallTable` finds the
/// handler of a local call by its identity.
package final class Call<Arguments: Sendable, Response: Sendable>: Sendable {
  struct Coding<Value>: Sendable {
    let write: @Sendable (Value, inout WireWriter) -> Void
    let read: @Sendable (inout WireReader) throws(MalformedWire) -> Value
  }

  package let identifier: String
  let arguments: Coding<Arguments>
  let response: Coding<Response>

  package init<each Argument: WireValue, each Result: WireValue>(_ identifier: String)
  where Arguments == (repeat each Argument), Response == (repeat each Result) {
    self.identifier = identifier
    arguments = Coding(
      write: { values, writer in for value in repeat each values { value.encode(into: &writer) } },
      read: { (reader) throws(MalformedWire) in (repeat try (each Argument)(from: &reader)) })
    response = Coding(
      write: { values, writer in for value in repeat each values { value.encode(into: &writer) } },
      read: { (reader) throws(MalformedWire) in (repeat try (each Result)(from: &reader)) })
  }
}
