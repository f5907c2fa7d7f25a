extension RandomAccessCollection where Index == Int {
  /// Finds by binary search the first element that satisfies `isInSuffix`, which all later elements must satisfy too.
  /// - Returns: its index, or `endIndex` if there is none.
  @inlinable
  public func partitioningIndex(where isInSuffix: (Element) -> Bool) -> Int {
    var (low, high) = (startIndex, endIndex)
    while low < high {
      let middle = (low + high) / 2
      if isInSuffix(self[middle]) { high = middle } else { low = middle + 1 }
    }
    return low
  }
}
