import ExactText

/// A method that clients may call.
public struct Method<Context: Sendable>: Sendable {
  /// Executes a call and returns its result as a value.
  public typealias Handler =
    @Sendable (Params, Context) async throws(JSONRPCError) -> JSON
  /// Appends the result, as JSON, to an answer.
  public typealias Writer =
    @Sendable (Params, Context, inout [UInt8]) async throws(JSONRPCError) -> Void

  /// Starts streaming a result that is too large to buffer. A thrown error becomes the response.
  public typealias Opener = @Sendable (Params, Context) async throws(JSONRPCError) -> Answer.Pieces

  /// A callback that receives each call's parameters, context and error, if any, after the method has run.
  public typealias CallObserver = @Sendable (Params, Context, JSONRPCError?) -> Void

  /// The implementation, which returns its result, writes it into the response, or streams it.
  enum Body {
    case returnsValue(Handler)
    case writesBytes(Writer)
    case streams(Opener)
  }

  /// The name that its calls find in `Params.method`.
  package var name = ""
  /// The names of its parameters, in order, as `openrpc.json` has them.
  public let parameters: [String]
  /// Whether the method's only parameter is an object that is itself named `params`. A client may then pass that
  /// object's fields directly, without the wrapper.
  private let wrapsObject: Bool
  /// All accepted names: `parameters` plus the optional ones that this server adds (`byName`). The latter have no
  /// position, because the API contract (`openrpc.json`) fixes those.
  private let names: [String]
  /// An optional parameter or field that may also follow the contract's parameters by position.
  private var trailing: String?
  /// The field that receives a bare string passed instead of the `params` object.
  private let shorthandField: String?
  /// Advice for the client when the response exceeds the size limit.
  public let tooBigHint: String
  private let body: Body
  /// A separate handler for notifications; `nil` if they run like ordinary calls.
  private var notification: Handler?
  private(set) var afterCall: CallObserver?

  /// Creates a method that returns its result as a value.
  /// - Parameters:
  ///   - byName: additional parameters that cannot be passed by position.
  ///   - shorthandField: the field that receives a bare string passed instead of the `params` object.
  public init(
    parameters: [String] = [], byName: [String] = [], shorthandField: String? = nil,
    tooBigHint: String = "ask for less",
    handler: @escaping Handler
  ) {
    self.init(.returnsValue(handler), parameters, byName, shorthandField: shorthandField, tooBigHint)
  }

  /// Creates a method that writes a possibly large result directly into the response, without building a JSON tree.
  public init(
    parameters: [String] = [], byName: [String] = [], tooBigHint: String, writer: @escaping Writer
  ) {
    self.init(.writesBytes(writer), parameters, byName, tooBigHint)
  }

  /// Creates a method that streams its result. In a batch, the result is buffered and the response size limit applies.
  public init(parameters: [String] = [], byName: [String] = [], tooBigHint: String, opener: @escaping Opener) {
    self.init(.streams(opener), parameters, byName, tooBigHint)
  }

  private init(
    _ body: Body, _ parameters: [String], _ byName: [String], shorthandField: String? = nil, _ tooBigHint: String
  ) {
    self.body = body
    self.parameters = parameters
    self.shorthandField = shorthandField
    self.tooBigHint = tooBigHint
    wrapsObject = parameters == ["params"]
    names = parameters + byName
  }

  /// Whether the result is streamed, and so has no size limit outside a batch.
  var isStreamed: Bool { if case .streams = body { true } else { false } }

  /// Returns a copy with a separate handler for notifications (requests without an `id`, which get no response).
  ///
  /// Use it for a method that waits before it answers: nobody reads the result of a notification, and waiting for it
  /// would only delay later responses.
  public func notified(by handler: @escaping Handler) -> Method {
    var method = self
    method.notification = handler
    return method
  }

  /// Returns a copy that takes one more value by position, for clients that cannot pass names.
  package func trailed(by name: String) -> Method {
    var method = self
    method.trailing = name
    return method
  }

  /// Returns a copy that reports each call to `afterCall`.
  public func observed(by afterCall: @escaping CallObserver) -> Method {
    var method = self
    method.afterCall = afterCall
    return method
  }

  /// Returns the implementation for a call or a notification.
  func body(isNotification: Bool) -> Body {
    if isNotification, let notification { .returnsValue(notification) } else { body }
  }

  /// Names the values of a request's `params`: by position, by name, or, for a method whose one parameter is the
  /// object `params`, that object's fields directly.
  ///
  /// A bare string in place of that object becomes the field `shorthandField`, if the method has one.
  func params(from value: JSON?) throws(JSONRPCError) -> Params {
    switch value {
    case nil, .null?: return wrapsObject ? Params(JSONObject(), path: "params") : Params(JSONObject())
    case .array(let values)?:
      if let trailing, values.count == parameters.count + 1 {
        let declared = try params(from: .array(Array(values.dropLast())))
        var object = declared.object
        guard object[trailing] == nil else {
          throw .invalidParams(field: declared.field(trailing), expected: "one value, not two")
        }
        object[trailing] = values.last
        return Params(object, path: declared.path)
      }
      guard values.count <= parameters.count else {
        throw .invalidParams(
          field: "params",
          expected: parameters.isEmpty
            ? "no values" : "at most \(parameters.count) values (\(parameters.joined(separator: ", ")))")
      }
      if let shorthandField, values.count == 1, case .string = values[0] {
        return Params(JSONObject(members: [(key: shorthandField, value: values[0])]), path: "params")
      }
      let named = JSONObject(members: zip(parameters, values).map { (key: $0, value: $1) })
      if !wrapsObject { return Params(named) }
      // PHP writes an empty object as `[]`.
      return values.isEmpty || values[0].arrayValue?.isEmpty == true
        ? Params(JSONObject(), path: "params") : try Params(named).params("params")
    case .object(let object)?:
      if wrapsObject {
        // `{"params": {…}}`, or the fields themselves.
        return object.count == 1 && object["params"] != nil
          ? try Params(object).params("params") : Params(object, path: "params")
      }
      for key in object.keys where !names.containsExactly(key) {
        throw JSONRPCError.invalidParams(
          field: key, expected: names.isEmpty ? "no parameters" : "one of \(names.joined(separator: ", "))"
        ).asUnknownParameter
      }
      return Params(object)
    case let other?: throw .invalidRequest("params must be an array or an object, got \(other.kind)")
    }
  }
}
