import Wire

/// What a worker wants to become of a job whose failure it reports, whatever `retry_on` says.
package enum FailureAdvice: Hashable, Sendable {
  case neverRetry
  /// Retry within `max_attempts`. A delay replaces the backoff.
  case retry(after: Duration?)
  /// The worker lacks the job's code. The failure applies only once no worker has had it for this long.
  case decline(patience: Duration)
}

extension FailureAdvice: WireValue {
  package func encode(into writer: inout WireWriter) {
    let kind: UInt8
    var time: Duration?
    switch self {
    case .neverRetry: kind = 0
    case .retry(let delay): (kind, time) = (1, delay)
    case .decline(let patience): (kind, time) = (2, .some(patience))
    }
    let milliseconds: Int? = time.map { Int($0 / Duration.milliseconds(1)) }
    writer.addInteger(kind)
    writer.add(milliseconds)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    let kind = try reader.integer(UInt8.self)
    let milliseconds = try reader.value(Int?.self)
    guard (0...Int(Backoff.longest * 1000)).contains(milliseconds ?? 0) else { throw MalformedWire("an invalid delay") }
    let time: Duration? = milliseconds.map { Duration.milliseconds($0) }
    switch (kind, time) {
    case (0, nil): self = .neverRetry
    case (1, _): self = .retry(after: time)
    case (2, let patience?): self = .decline(patience: patience)
    default: throw MalformedWire("invalid advice about a failure")
    }
  }
}

extension RetryPolicy {
  /// Returns the policy for one failure that came with advice.
  func following(_ advice: FailureAdvice?, after end: RetryCondition) -> RetryPolicy {
    var policy = self
    switch advice {
    case nil, .decline?: break
    case .neverRetry?: policy.conditions = []
    case .retry(let delay)?:
      policy.conditions = [end]
      guard let delay else { break }
      var exact = Backoff()
      exact.seconds = delay / Duration.seconds(1)
      (exact.kind, exact.maxSeconds, exact.jitter) = (.constant, Backoff.longest, 0)
      policy.backoff = exact
    }
    return policy
  }
}
