import Cluster

// The peer calls about services.

extension Calls {
  package static let serviceDetails = Call<([ServiceName], Bool), NodeCopies>("services.details")
  package static let serviceHints = Call<[ServiceName], [ServiceHints]>("services.hints")
  /// Warns of the worker copies that have stopped waiting for their first call.
  package static let workerWarnings = Call<[ServiceName], [[String]]>("services.workerWarnings")
  /// Whether this node could run the services with these names and ids.
  static let admitServices = Call<([ServiceName], [Int]), NodeAdmission>("services.admit")
  /// Takes the service, its id, the signal's name and a replica.
  package static let signalService = Call<(ServiceName, Int, String, Int?), [SignalOutcome]>("services.signal")
  /// Whether this node knows the pin with this id, and has no copy of the service left.
  static let hasLeftService = Call<(ServiceName, Int), Bool>("services.left")
  /// Whether this node has a copy of the service, or is about to start one.
  static let occupiesService = Call<ServiceName, Bool>("services.occupied")
  /// Makes that call to another node, which the caller cannot reach; `nil` if it does not respond.
  static let relayOccupancy = Call<(NodeName, ServiceName), Bool?>("services.occupiedAt")
  package static let awaitServiceStops = Call<[ServiceName], Void>("services.awaitStops")
  package static let serviceLog = Call<(ServiceName, Int, Int?, Int?, Int), NodeLogPage>("services.log")
}

extension ServiceKeeper {
  package nonisolated func serve(in calls: inout CallTable) {
    calls.serve(Calls.serviceDetails) { names, measuresMemory in
      await self.details(of: names, measuresMemory: measuresMemory)
    }
    calls.serve(Calls.serviceHints) { names in await self.hints(about: names) }
    calls.serve(Calls.workerWarnings) { names in await self.workerWarnings(about: names) }
    calls.serve(Calls.admitServices) { names, ids in await self.admission(of: names, ids: ids) }
    calls.serve(Calls.signalService) { name, id, signal, replica in
      await self.send(signal, to: name, id: id, replica: replica)
    }
    calls.serve(Calls.hasLeftService) { name, pinID in await self.hasLeft(name, pinID: pinID) }
    calls.serve(Calls.occupiesService) { name in await self.occupies(name) }
    calls.serve(Calls.relayOccupancy) { node, name in await self.peers.isOccupied(node, by: name) }
    calls.serve(Calls.awaitServiceStops) { names in await self.waitForStops(of: names) }
    calls.serve(Calls.serviceLog) { name, id, replica, after, tail in
      try await self.log(of: name, id: id, replica: replica, after: after, tail: tail)
    }
  }
}
