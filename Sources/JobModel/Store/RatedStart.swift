import ExactText
import Wire

/// A job's start that counts against a rate limit. It is stored apart from the job, which may be deleted or retried.
package struct RatedStart: Hashable, Sendable {
  /// Identifies a start in every store that has a copy.
  package struct ID: Hashable, Sendable {
    package let queue: QueueName
    package let number: Int64

    package init(queue: QueueName, number: Int64 = .random(in: 0...(.max))) {
      self.queue = queue
      self.number = number
    }
  }

  /// What has the limit.
  package enum Subject: Hashable, Sendable {
    case runner(RunnerName)
    case key(ExactText)

    package init(_ name: String, isKey: Bool) {
      self = isKey ? .key(ExactText(name)) : .runner(RunnerName(trusted: name))
    }

    package var isKey: Bool { if case .key = self { true } else { false } }

    package var name: String {
      switch self {
      case .runner(let runner): runner.rawValue
      case .key(let key): key.rawValue
      }
    }
  }

  package let id: ID
  package let subject: Subject
  /// When the job started and when that stops counting, on the clock of the store that has this copy.
  package let time: Timestamp
  package let expiry: Timestamp

  /// How many starts are read at a time.
  package static let page = 5000

  package init(id: ID, subject: Subject, time: Timestamp, expiry: Timestamp) {
    self.id = id
    self.subject = subject
    self.time = time
    self.expiry = expiry
  }

  /// Returns a copy that is as old when its clock reads `now` as this start was at `reading`.
  package func rebased(from reading: Timestamp, to now: Timestamp) -> RatedStart {
    let shift = now.milliseconds &- reading.milliseconds
    return RatedStart(
      id: id, subject: subject, time: Timestamp(milliseconds: time.milliseconds &+ shift),
      expiry: Timestamp(milliseconds: expiry.milliseconds &+ shift))
  }
}

/// A store that keeps the windows of rate limits, so that they outlast a queue's owner.
package protocol RatedStartStore: JobStore {
  /// Adds the starts that it lacks, then deletes the refunded ones and some that have expired.
  func keep(_ starts: [RatedStart], refunding refunded: [RatedStart.ID]) async throws(JobStoreError)

  /// Returns up to `RatedStart.page` unexpired starts of these queues.
  /// - Parameter last: the last start of the previous page.
  func ratedStarts(of queues: [QueueName], after last: RatedStart.ID?) async throws(JobStoreError) -> [RatedStart]
}

extension [RatedStart] {
  /// Where the next page begins; `nil` if this is the last.
  package var continuation: RatedStart.ID? { count < RatedStart.page ? nil : last?.id }
}

extension RatedStart.ID: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(queue)
    writer.addInteger(number)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(queue: try reader.value(), number: try reader.integer())
  }
}

extension RatedStart: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(id)
    writer.add(subject.name)
    writer.add(subject.isKey)
    writer.add(time)
    writer.add(expiry)
  }
  package init(from reader: inout WireReader) throws(MalformedWire) {
    self.init(
      id: try reader.value(), subject: Subject(try reader.value(), isKey: try reader.value()), time: try reader.value(),
      expiry: try reader.value())
  }
}
