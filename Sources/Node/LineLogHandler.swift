import Glibc
import Logging
import NodeSettings
import Supervisor

/// Writes each event to standard error as one line with one write(2), so that lines from different threads never mix.
/// `LogLine` does the formatting.
///
///     LoggingSystem.bootstrap { LineLogHandler(label: $0, configuration: configuration.log) }
package struct LineLogHandler: LogHandler {
  package var logLevel: Logger.Level
  package var metadata: Logger.Metadata = [:]
  package var metadataProvider: Logger.MetadataProvider?
  let label: String
  let format: LogConfiguration.Format
  private let write: @Sendable ([UInt8]) -> Void
  /// Whether each line begins with its priority, for the journal.
  var showsPriority = false

  /// Creates a handler with the configured level and format.
  /// - Parameter write: receives each formatted line, including its newline.
  package init(
    label: String, configuration: LogConfiguration,
    write: @escaping @Sendable ([UInt8]) -> Void = { writeLogLines($0[...], to: STDERR_FILENO) }
  ) {
    self.label = label
    self.write = write
    logLevel = configuration.level
    format = configuration.format
  }

  package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  package func log(event: LogEvent) {
    var fields = event.metadata ?? [:]
    if let provided = metadataProvider?.get() { fields.merge(provided) { own, _ in own } }
    if !metadata.isEmpty { fields.merge(metadata) { own, _ in own } }
    if let error = event.error { fields["error"] = "\(error)" }
    let line = LogLine(time: .now, level: event.level, message: event.message.description, fields: fields)
    write(line.bytes(format, withPriority: showsPriority))
  }
}

/// Writes log lines with one write(2), continuing after a signal or a partial write.
/// - Parameter waits: whether to wait for a descriptor that another process has made non-blocking.
/// - Returns: the number of bytes written, and the errno(3) that stopped the write, or 0.
@discardableResult
package func writeLogLines(_ bytes: ArraySlice<UInt8>, to descriptor: Int32, waits: Bool = false) -> (Int, Int32) {
  var offset = 0
  while offset < bytes.count {
    let count = bytes.dropFirst(offset).withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
    if count > 0 {
      offset += count
    } else if errno == EAGAIN, waits {
      var output = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
      poll(&output, 1, -1)
    } else if errno != EINTR {
      return (offset, errno)
    }
  }
  return (offset, 0)
}
