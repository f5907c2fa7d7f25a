import Distributed
import ExactText
import Synchronization

/// A dispatch table for distributed functions. It bypasses Swift's runtime, which looks up argument
/// and return types by name on every call: a quarter of the time to serve a short call.
///
/// Functions that the table lacks fall back to the runtime, and are identified by their mangled names.
public final class FrequentFunctions: Sendable {
  /// Decodes the arguments, calls the function on the actor and returns its result.
  public typealias Function = @Sendable (any DistributedActor, inout WireReader) async throws -> any WireValue

  private let byName: [ExactText: Function]
  /// A cache of lookups by call target identifier, including misses.
  private let byTarget = Mutex<[ExactText: Function?]>([:])
  /// The cache's capacity, which exceeds the number of distributed functions. The cache needs a bound because it also
  /// stores misses, and a peer can send arbitrary identifiers.
  private static let cacheCapacity = 256

  /// Creates a table with a fixed set of functions.
  /// - Parameter functions: keyed by full name, as in `Module.Actor.function(_:)`.
  public init(_ functions: [ExactText: Function] = [:]) { byName = functions }

  subscript(target: RemoteCallTarget) -> Function? {
    byTarget.withLock { known in
      let identifier = ExactText(target.identifier)
      if let found = known[identifier] { return found }
      let function = byName[ExactText(target.description)]
      if known.count < Self.cacheCapacity { known[identifier] = .some(function) }
      return function
    }
  }
}
