extension Record {
  /// Splits records into parts that fit one message, and one transaction within the database's timeout.
  package static func batches(_ records: [Record]) -> [[Record]] {
    var batches: [[Record]] = []
    var bytes = 0
    for record in records {
      if batches.isEmpty || batches[batches.count - 1].count == 500 || bytes + record.body.count > 8 << 20 {
        batches.append([])
        bytes = 0
      }
      batches[batches.count - 1].append(record)
      bytes += record.body.count
    }
    return batches
  }
}
