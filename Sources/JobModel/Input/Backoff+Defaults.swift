extension Backoff {
  /// The valid range of `seconds` and `maxSeconds`.
  package static let delays = 0...Backoff.longest
  /// The valid range of `factor`.
  package static let factors = 1.0...100.0
  /// The valid range of `jitter`.
  package static let jitters = 0.0...1.0

  /// Creates a backoff from the fields that a user set. The default cap never shortens the first delay.
  package init(
    kind: Kind? = nil, seconds: Double?, factor: Double? = nil, maxSeconds: Double? = nil, jitter: Double? = nil
  ) {
    self.init()
    self.kind = kind ?? self.kind
    self.seconds = seconds ?? self.seconds
    self.factor = factor ?? self.factor
    self.maxSeconds = maxSeconds ?? max(self.maxSeconds, self.seconds)
    self.jitter = jitter ?? self.jitter
  }
}
