import EventLoop
import ExactText
import HTTPServer
import JSONRPC
import Supervisor
import Synchronization

/// The context of a request: the caller's identity, the memory budget, and notes for the response. The calls of a batch
/// share one instance.
public final class APICall: Sendable {
  /// The key in the request's `Authorization: Bearer` header; for a WebSocket message, the key with which the WebSocket
  /// was opened.
  public let bearer: String?
  /// The client that sent the request.
  public let client: HTTPPeer
  /// Where the request came from, such as this machine or a proxy; decides whether it may do without a key.
  let origin: RequestOrigin
  /// The local user who sent it, which decides what it may do without a key.
  let user: PeerUser?
  /// The request's share of the server's memory budget, from which methods reserve memory.
  let capacity: BudgetShare?
  /// Opens subscriptions; `nil` over plain HTTP.
  let subscriptions: Subscriptions.Opener?
  /// The request's trace context, inherited by the jobs that it creates.
  let trace: TraceContext?
  /// The release of the deployed program that calls.
  let release: String?
  /// Reports when an HTTP client closes or half-closes its connection. A closed WebSocket cancels its calls instead.
  let hangUp: HangUp?

  private struct Notes {
    var unreachable: Set<NodeName> = []
    var ignored: [String] = []
    var wrongKeys: [String: Int] = [:]
  }
  /// `nil` until the first note is added.
  private let notes = Mutex<Notes?>(nil)

  /// Creates the context of an HTTP request.
  init(_ request: HTTPRequest) {
    bearer = HTTPEndpoint.bearer(request.headers)
    client = request.client
    origin = request.origin
    user = request.user
    capacity = request.capacity
    subscriptions = nil
    hangUp = request.hangUp
    trace = request.headers["traceparent"].flatMap { TraceContext($0) }
    release = request.headers["hero-release"]
  }

  /// Creates the context of a WebSocket message.
  /// - Parameters:
  ///   - opening: the request that opened its WebSocket.
  ///   - bearer: the key sent with that request.
  init(_ opening: HTTPRequest, bearer: String?, capacity: BudgetShare, subscriptions: Subscriptions.Opener) {
    self.bearer = bearer
    client = opening.client
    origin = opening.origin
    user = opening.user
    self.capacity = capacity
    self.subscriptions = subscriptions
    trace = nil
    release = opening.headers["hero-release"]
    hangUp = nil
  }

  /// Reserves memory for data that is about to be read.
  /// - Throws: `unavailable` (-32009) if the budget is exhausted.
  func reserve(_ bytes: Int) throws(JSONRPCError) {
    if let capacity, !capacity.take(bytes) { throw .budgetExhausted }
  }

  func release(_ bytes: Int) { capacity?.giveBack(bytes) }

  // MARK: Notes

  private func note(_ body: (inout Notes) -> Void) {
    notes.withLock { notes in
      var changed = notes ?? Notes()
      body(&changed)
      notes = changed
    }
  }

  /// Notes unreachable nodes, whose data is missing from the response.
  func add(unreachable nodes: [NodeName]) {
    if !nodes.isEmpty { note { $0.unreachable.formUnion(nodes) } }
  }

  /// Notes request fields that were ignored.
  /// - Returns: whether any of them is new to this request.
  @discardableResult
  func add(ignored fields: [String]) -> Bool {
    var isNew = false
    // A batch shares one header, which must stay small.
    for field in fields {
      note {
        if $0.ignored.count < 20, !$0.ignored.containsExactly(field) {
          $0.ignored.append(field)
          isNew = true
        }
      }
    }
    return isNew
  }

  /// Notes that an invalid key was presented, and why it is invalid.
  func add(wrongKey reason: String) { note { $0.wrongKeys[reason, default: 0] += 1 } }

  /// The number of calls rejected for an invalid key, by reason.
  var wrongKeys: [String: Int] { notes.withLock { $0?.wrongKeys ?? [:] } }

  /// The headers `Hero-Unreachable` and `Hero-Ignored`, where non-empty, as comma-separated names. Commas, "%" and all
  /// but visible ASCII in a name are percent-encoded (RFC 3986, section 2.1).
  var noteHeaders: [(String, String)] {
    guard let notes = notes.withLock({ $0 }) else { return [] }
    return [("Hero-Unreachable", notes.unreachable.sorted().map(\.rawValue)), ("Hero-Ignored", notes.ignored)]
      .compactMap { header, names in
        names.isEmpty ? nil : (header, names.map { name in name.percentEncoded { $0 != "," } }.joined(separator: ", "))
      }
  }
}
