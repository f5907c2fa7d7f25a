import Logging
import Synchronization

/// Drives a `StoreClock` from the machine's clocks, logs jumps of the wall clock, and saves the `StoreClock` in the
/// database file. Use it on the loop.
final class RetentionClock: Sendable {
  private let clock: Mutex<StoreClock>
  private let connections: Connections
  private let logger: Logger
  /// Reads the machine's clocks.
  private let reading: @Sendable () -> StoreClock.Reading

  init(
    _ clock: StoreClock, _ connections: Connections, logger: Logger,
    reading: @escaping @Sendable () -> StoreClock.Reading
  ) {
    self.clock = Mutex(clock)
    self.connections = connections
    self.logger = logger
    self.reading = reading
  }

  /// Advances the store's clock and logs any jump of the wall clock.
  func read() -> StoreClock {
    let now = reading()
    switch clock.withLock({ $0.advance(to: now) }) {
    case .jumped(let jump):
      logger.warning(
        "the clock jumped, or this machine was off: retention does not count this interval toward the age of jobs",
        metadata: ["seconds": "\(jump.milliseconds / 1000)"])
    case .returned: logger.notice("the date is back where it was before its jump")
    case .confirmed: logger.notice("the date has been steady for a day since its jump, and is accepted as correct")
    case nil: break
    }
    return clock.withLock { $0 }
  }

  /// Accepts the wall clock after a jump, and returns the jump in milliseconds; 0 if there was none.
  func confirm() async -> Int64 {
    guard let jump = read().jump?.milliseconds, clock.withLock({ $0.confirm() }) else { return 0 }
    logger.notice("an operator has confirmed the date after its jump", metadata: ["seconds": "\(jump / 1000)"])
    if !connections.isClosed {
      connections.beginUse()
      await save()
      connections.endUse()
    }
    return jump
  }

  func save() async {
    let clock = read()
    // If this fails, the next retention pass saves the clock. After a crash before then, the clock may resume from an
    // earlier time, which only keeps finished jobs longer.
    try? await connections.writing { try Self.save(clock, in: $0) }
  }

  static func save(_ clock: StoreClock, in database: Database) throws {
    try database.run("INSERT OR REPLACE INTO meta VALUES ('clock', ?)", [.text(clock.text)])
  }
}
