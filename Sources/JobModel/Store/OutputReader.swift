extension FullJobStore {
  /// Reads a range of an attempt's output, and no more of its pieces than that takes.
  /// - Parameter pending: the pieces of a running attempt that may not be stored yet. They replace the stored ones from
  ///   the number `first` on.
  package func read(
    _ request: OutputRequest, of record: JobRecord, attempt: Int, isFinal: Bool,
    pending: (first: Int, pieces: [OutputPiece])? = nil
  ) async throws(JobStoreError) -> OutputPart {
    var record = record
    for _ in 0..<5 {
      var outlines: [PieceOutline] = []
      switch try await storedOutput(of: record, attempt: attempt) {
      case .whole(let output): if pending == nil { return request.part(of: output, attempt: attempt, isFinal: isFinal) }
      case .pieces(let stored): outlines = stored
      }
      if let pending {
        outlines = outlines.filter { $0.piece.number < pending.first } + pending.pieces.map { PieceOutline($0) }
      }
      var reader = OutputReader(store: self, id: record.job.id, attempt: attempt, outlines: outlines)
      if let stdout = try await reader.read(request, isStderr: false, isFinal: isFinal),
        let stderr = try await reader.read(request, isStderr: true, isFinal: isFinal)
      {
        return OutputPart(attempt: attempt, isFinal: isFinal, stdout: stdout, stderr: stderr)
      }
      outlineCache.forget(record.job.id)
      record = try await self.record(record.job.id)
    }
    throw .unavailable("the job's output keeps being replaced")
  }
}

/// Reads ranges of an output that is stored in pieces. Its methods return `nil` if a piece no longer fits its outline.
private struct OutputReader {
  let store: any PagedOutputStore
  let id: JobID
  let attempt: Int
  let outlines: [PieceOutline]
  /// The page that was read last, by piece number.
  var page: [Int: JobOutput] = [:]

  mutating func read(_ request: OutputRequest, isStderr: Bool, isFinal: Bool) async throws(JobStoreError)
    -> OutputPart.Stream?
  {
    guard let offset = isStderr ? request.stderr : request.stdout else { return OutputPart.Stream() }
    var shape = StreamShape()
    for outline in outlines {
      let output = outline.piece.output
      shape.count += outline.size(isStderr)
      shape.dropped += isStderr ? output.stderrDropped : output.stdoutDropped
      shape.end += isStderr ? output.stderrTailBytes : output.stdoutTailBytes
    }
    var lines = request.tail.map { LastLines($0, of: shape.count) }
    for index in outlines.indices.reversed() where lines?.isFound == false {
      guard let bytes = try await bytes(at: index, isStderr, ahead: nil) else { return nil }
      lines?.prepend(bytes)
    }
    var (stream, range) = request.locate(in: shape, from: offset, lines: lines, attempt: attempt, isFinal: isFinal)
    var start = 0
    for index in outlines.indices where start < range.upperBound {
      let end = start + outlines[index].size(isStderr)
      let wanted = range.clamped(to: start..<end)
      if !wanted.isEmpty {
        guard let bytes = try await bytes(at: index, isStderr, ahead: range.upperBound - start) else { return nil }
        stream.bytes += bytes[(wanted.lowerBound - start)..<(wanted.upperBound - start)]
      }
      start = end
    }
    return stream
  }

  /// - Parameter ahead: how many bytes from this piece on will be needed; `nil` when reading backwards.
  private mutating func bytes(at index: Int, _ isStderr: Bool, ahead: Int?) async throws(JobStoreError) -> [UInt8]? {
    let outline = outlines[index]
    func fitting(_ outputs: [JobOutput]) -> [UInt8]? {
      var bytes: [UInt8] = []
      for output in outputs { bytes += isStderr ? output.stderr : output.stdout }
      return bytes.count == outline.size(isStderr) ? bytes : nil
    }
    func inPage() -> [UInt8]? { fitting((outline.piece.number...outline.lastNumber).compactMap { page[$0] }) }
    if let bytes = fitting([outline.piece.output]) ?? inPage() { return bytes }
    var (first, size, count) = (index, outline.bothSizes, outline.numbers)
    while ahead == nil, first > 0, size < OutputPage.bytes,
      count + outlines[first - 1].numbers <= OutputPage.maximumPieces
    {
      first -= 1
      size += outlines[first].bothSizes
      count += outlines[first].numbers
    }
    page = [:]
    let place = PiecePlace(attempt: attempt, number: outlines[first].piece.number)
    for found in try await store.outputPage(of: id, from: place, bytes: max(ahead ?? 0, size)).pieces
    where found.attempt == attempt {
      page[found.piece.number] = found.piece.output
    }
    return inPage()
  }
}

extension PieceOutline {
  fileprivate func size(_ isStderr: Bool) -> Int { isStderr ? stderrBytes : stdoutBytes }
  /// An upper bound on the pieces that it covers.
  fileprivate var numbers: Int { lastNumber - piece.number + 1 }
}
