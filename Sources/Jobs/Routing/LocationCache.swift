/// Caches the node on which each remote job was found. Two generations approximate LRU eviction: a hit moves an entry
/// to the young one, and the old one is dropped when the young one is full.
struct LocationCache: Sendable {
  private static let entriesPerGeneration = 32_768
  private var young: [JobID: NodeName] = [:]
  private var old: [JobID: NodeName] = [:]

  subscript(id: JobID) -> NodeName? {
    mutating get {
      if let node = young[id] { return node }
      guard let node = old.removeValue(forKey: id) else { return nil }
      self[id] = node
      return node
    }
    set {
      // Spares a standalone node two hashes for each job.
      if newValue == nil && young.isEmpty && old.isEmpty { return }
      old[id] = nil
      if newValue != nil && young.count >= Self.entriesPerGeneration {
        old = young
        young = [:]
      }
      young[id] = newValue
    }
  }
}
