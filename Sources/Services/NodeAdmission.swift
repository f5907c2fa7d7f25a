import Cluster

/// One node's response to the question whether it could run some services.
struct NodeAdmission: Sendable {
  /// The resources that are free for them.
  var room: ResourceAmounts
  /// Those that will be free once its short jobs have ended.
  var laterRoom: ResourceAmounts
  /// For each service that was named, in order: what else would keep it from starting.
  let obstacles: [String?]
}

extension NodeAdmission: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: room, laterRoom, obstacles) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (room, laterRoom, obstacles) = try reader.values()
    // A later version may add fields.
    while reader.remaining > 0 { _ = try reader.integer(UInt8.self) }
  }
}

/// The responses of several nodes about the same services. It counts the resources of the services that it places.
struct Admissions {
  private let services: [ServiceName: (index: Int, size: ResourceAmounts, count: Int)]
  private var responses: [NodeName: NodeAdmission]

  /// - Parameter sizes: what one copy of each service needs.
  init(of services: [Service], sizes: [ResourceAmounts], responses: [NodeName: NodeAdmission]) {
    let entries = services.enumerated().map { ($1.name, ($0, sizes[$0], $1.count)) }
    self.services = Dictionary(entries) { $1 }
    self.responses = responses.filter { $0.value.obstacles.count == services.count }
  }

  /// Returns why a node could not run that many copies of a service; by default, all.
  /// - Parameter mayWait: whether the copies may have to wait for short jobs.
  func refusal(of name: ServiceName, at node: NodeName, copies: Int? = nil, mayWait: Bool = false) -> String? {
    guard let service = services[name], let response = responses[node] else { return "it does not respond" }
    let size = service.size.times(copies ?? service.count)
    let room = mayWait ? response.laterRoom : response.room
    return response.obstacles[service.index] ?? (size.fits(in: room) ? nil : "it does not have \(size) free")
  }

  /// Chooses the first node that can run all copies of a service, or else the first that can run one. In each case, it
  /// prefers a node on which they need not wait.
  mutating func place(_ name: ServiceName, among nodes: [NodeName], mayWait: Bool = true) -> NodeName? {
    func first(copies: Int?) -> NodeName? {
      nodes.first { refusal(of: name, at: $0, copies: copies) == nil }
        ?? nodes.first { refusal(of: name, at: $0, copies: copies, mayWait: mayWait) == nil }
    }
    guard let service = services[name], let node = first(copies: nil) ?? first(copies: 1),
      var response = responses[node]
    else { return nil }
    let size = service.size.times(service.count)
    (response.room, response.laterRoom) = (response.room.subtracting(size), response.laterRoom.subtracting(size))
    responses[node] = response
    return node
  }
}
