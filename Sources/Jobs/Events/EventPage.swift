/// A page of events and the cursor for the next page.
package struct EventPage: Sendable {
  /// The events by timestamp; those of one node are in the order in which they happened.
  package let events: [LoggedEvent]
  let positions: ClusterCursor
  /// Nodes whose logs could not be read. Their events are delivered when they return.
  package let missing: [NodeName]
  /// Set if a node has already discarded events that follow the requested cursor: the cursor from which the events
  /// that remain can be read.
  package let oldest: String?

  /// The opaque cursor to pass to the next `events` call.
  package var cursor: String { positions.text }

  /// Returns the next page, built from `update` without the events that were already read.
  func followed(by update: EventWatches.Update) -> EventPage {
    let known = positions.position(in: update.node)
    var next = positions
    next.advance(to: update.positions)
    return EventPage(
      events: update.events.filter { $0.position > known }, positions: next, missing: missing, oldest: nil)
  }
}
