extension Actor {
  /// Wraps `body` as a callback for a timer, a socket or any other object that runs on this actor's loop.
  ///
  /// The callback runs `body` synchronously, so it must be called on the loop. It does not retain the actor, and does
  /// nothing once the actor is gone.
  ///
  ///     timer.schedule(after: timeout, handler { $0.expire() })
  public nonisolated func handler(_ body: @escaping @Sendable (isolated Self) -> Void) -> @Sendable () -> Void {
    { [weak self] in self?.assumeIsolated(body) }
  }

  /// Like `handler`, for a callback that receives an event.
  public nonisolated func eventHandler<Event: Sendable>(
    _ body: @escaping @Sendable (isolated Self, Event) -> Void
  ) -> @Sendable (Event) -> Void {
    { [weak self] event in self?.assumeIsolated { body($0, event) } }
  }
}
