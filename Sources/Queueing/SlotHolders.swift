import JobModel

/// Jobs that occupy slots. The jobs of a window share one.
struct SlotHolders: Sendable {
  private(set) var ids: Set<JobID> = []
  private var windows: [JobID: LeaseWindow] = [:]
  private var sizes: [LeaseWindow: Int] = [:]

  var slots: Int { ids.count - windows.count + sizes.count }

  mutating func insert(_ id: JobID, in window: LeaseWindow?) {
    remove(id)
    ids.insert(id)
    guard let window else { return }
    windows[id] = window
    sizes[window, default: 0] += 1
  }

  /// Returns whether the job was present.
  @discardableResult
  mutating func remove(_ id: JobID) -> Bool {
    guard ids.remove(id) != nil else { return false }
    if let window = windows.removeValue(forKey: id) { sizes[window] = sizes[window] == 1 ? nil : sizes[window]! - 1 }
    return true
  }
}
