/// Lets the loop serve other clients during a long list of steps whose cost varies.
package struct Pacer: Sendable {
  private static let slice = Duration.milliseconds(5)

  private let loop: EventLoop
  private var sliceEnd = ContinuousClock.now + Pacer.slice

  package init(on loop: EventLoop) { self.loop = loop }

  /// Call it before each step. It suspends only every few milliseconds.
  package mutating func pace() async {
    guard ContinuousClock.now >= sliceEnd else { return }
    await loop.yieldToIO()
    sliceEnd = .now + Self.slice
  }
}
