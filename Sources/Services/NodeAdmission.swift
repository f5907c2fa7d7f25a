import Cluster

/// One node's response to the question whether it could run some services.
struct NodeAdmission: Sendable {
  /// The resources that are free for them.
  var room: ResourceAmounts
  /// For each service that was named, in order: what else would keep it from starting.
  let obstacles: [String?]
}

extension NodeAdmission: WireValue {
  func encode(into writer: inout WireWriter) { writer.add(each: room, obstacles) }

  init(from reader: inout WireReader) throws(MalformedWire) {
    (room, obstacles) = try reader.values()
    // A later version may add fields.
    while reader.remaining > 0 { _ = try reader.integer(UInt8.self) }
  }
}

/// The responses of several nodes about the same services. It counts the resources of the services that it places.
struct Admissions {
  private let services: [ServiceName: (index: Int, size: ResourceAmounts, count: Int)]
  private var responses: [NodeName: NodeAdmission]

  init(of services: [Service], responses: [NodeName: NodeAdmission]) {
    let entries = services.enumerated().map { ($1.name, ($0, $1.current.program.resources, $1.count)) }
    self.services = Dictionary(entries) { $1 }
    self.responses = responses.filter { $0.value.obstacles.count == services.count }
  }

  /// Returns why a node could not run that many copies of a service; by default, all.
  func refusal(of name: ServiceName, at node: NodeName, copies: Int? = nil) -> String? {
    guard let service = services[name], let response = responses[node] else { return "it does not respond" }
    let size = service.size.times(copies ?? service.count)
    return response.obstacles[service.index] ?? (size.fits(in: response.room) ? nil : "it does not have \(size) free")
  }

  /// Chooses the first node that can run all copies of a service, or else the first that can run one.
  mutating func place(_ name: ServiceName, among nodes: [NodeName]) -> NodeName? {
    guard let service = services[name],
      let node = nodes.first(where: { refusal(of: name, at: $0) == nil })
        ?? nodes.first(where: { refusal(of: name, at: $0, copies: 1) == nil })
    else { return nil }
    if let room = responses[node]?.room { responses[node]?.room = room.subtracting(service.size.times(service.count)) }
    return node
  }
}
