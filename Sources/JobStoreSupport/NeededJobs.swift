import EventLoop
import JobModel

// What every kind of retention must keep. The check reads only the unfinished jobs.

extension SizeQueries {
  package func dependencies(among ids: [JobID]) async throws(JobStoreError) -> [JobID] {
    let rows = try await select(FileStatement(Self.needsQuery).asSearch) {
      (options: $0.text(0), run: $0.text(1), array: $0.text(2))
    }
    if rows.isEmpty { return [] }
    return await SideThreads.requests.run {
      let runs = Set(rows.compactMap(\.run).map { JobID(trusted: $0) })
      let arrays = Set(rows.compactMap(\.array).map { JobID(trusted: $0) })
      var named = runs
      for case let options? in rows.lazy.map(\.options) { named.formUnion(JobOptions(text: options).after) }
      return ids.filter { named.contains($0) || $0.isMember(ofAny: arrays) || $0.isStep(ofAny: runs) }
    }
  }

  /// Lists the options of the unfinished jobs that have dependencies, the ids of the runs with an unfinished step, and
  /// the ids of the unfinished members of arrays without their indices.
  ///
  /// The run of a pipeline file has no job of its own. Its id is that of a step, less `.STEP` or `.STEP.INDEX`.
  private static var needsQuery: String {
    let (step, index) = (sizeDialect.variable("HERO_STEP"), sizeDialect.variable("HERO_INDEX"))
    // Members that 0.5.0 has submitted or stored have only the variable.
    let isMember = "options LIKE '%array_size=%' OR \(sizeDialect.hasVariable("HERO_INDEX"))"
    let unfinished = fileDialect.jobTables.map {
      """
      SELECT id, CASE WHEN options LIKE '%after=%' THEN options END AS options, '.' || (\(step)) AS step,
        '.' || (\(step)) || '.' || (\(index)) AS item,
        CASE WHEN \(isMember) THEN rtrim(id, '0123456789') END AS stem
      FROM @\($0) WHERE \(sizeDialect.unfinished)
      """
    }
    let runs = ["item", "step"].map {
      "WHEN substr(id, length(id) - length(\($0)) + 1) = \($0) THEN substr(id, 1, length(id) - length(\($0)))"
    }
    return """
      SELECT DISTINCT options, CASE \(runs.joined(separator: " ")) END, stem
      FROM (\(unfinished.joined(separator: " UNION ALL "))) AS u
      WHERE options IS NOT NULL OR stem IS NOT NULL OR step IS NOT NULL
      """
  }
}

extension JobID {
  /// Whether it consists of one of the stems, which end with a dot, and a number.
  fileprivate func isMember(ofAny stems: Set<JobID>) -> Bool {
    let bytes = rawValue.utf8
    guard !stems.isEmpty, let dot = bytes.lastIndex(where: { !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }),
      bytes[dot] == UInt8(ascii: "."), bytes.last != UInt8(ascii: ".")
    else { return false }
    return stems.contains(JobID(trusted: String(decoding: bytes[...dot], as: UTF8.self)))
  }

  /// Whether it begins with one of the ids and a dot.
  fileprivate func isStep(ofAny runs: Set<JobID>) -> Bool {
    var rest = rawValue.utf8[...]
    while !runs.isEmpty, let dot = rest.lastIndex(of: UInt8(ascii: ".")) {
      rest = rest[..<dot]
      if runs.contains(JobID(trusted: String(Substring(rest)))) { return true }
    }
    return false
  }
}
