import Glibc

/// Unbuffered output through write(2). Byte arrays, such as job output, are written unchanged. Strings may contain
/// untrusted text, so unprintable characters are escaped; this does not change the meaning of JSON.
package enum StandardStreams {
  /// Whether systemd has connected standard error to the journal (systemd.exec(5)).
  package static var errorIsJournal: Bool {
    var status = stat()
    guard let stream = getenv("JOURNAL_STREAM"), fstat(STDERR_FILENO, &status) == 0 else { return false }
    return String(cString: stream) == "\(status.st_dev):\(status.st_ino)"
  }

  /// Writes escaped text to standard output, without adding a newline.
  package static func out(_ text: String) { write(Array(text.printable(keepingLines: true).utf8), to: STDOUT_FILENO) }
  /// Writes raw bytes to standard output.
  package static func out(_ bytes: [UInt8]) { write(bytes, to: STDOUT_FILENO) }
  /// Writes raw bytes to standard error.
  package static func error(_ bytes: [UInt8]) { write(bytes, to: STDERR_FILENO) }
  /// Writes escaped text to standard error, without adding a newline.
  package static func error(_ text: String) { write(Array(text.printable(keepingLines: true).utf8), to: STDERR_FILENO) }

  package static func warn(_ warnings: [String]) {
    for warning in warnings { error("warning: \(warning.printable())\n") }
  }

  /// Prints a name or id on its own line: escaped on a terminal, byte for byte otherwise.
  package static func out(name: String) { isatty(STDOUT_FILENO) == 1 ? out(name + "\n") : out(Array("\(name)\n".utf8)) }

  /// Whether standard error is a terminal rather than a file or pipe.
  package static var errorIsTerminal: Bool { isatty(STDERR_FILENO) == 1 }

  /// Writes everything. A reader that went away (`| head`) ends the program silently, as SIGPIPE would have.
  private static func write(_ bytes: [UInt8], to descriptor: Int32) {
    bytes.withUnsafeBytes { all in
      var rest = all[...]
      while !rest.isEmpty {
        let count = Glibc.write(descriptor, UnsafeRawBufferPointer(rebasing: rest).baseAddress, rest.count)
        if count >= 0 {
          rest = rest.dropFirst(count)
        } else if errno == EAGAIN {
          var poll = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
          Glibc.poll(&poll, 1, -1)
        } else if errno != EINTR {
          guard descriptor == STDOUT_FILENO else { return }
          if errno != EPIPE {
            StandardStreams.error("hero-supervisor: cannot write standard output: \(errorText(errno))\n")
          }
          // 141 is 128 + SIGPIPE, the status that a shell reports for that signal.
          exit(errno == EPIPE ? 141 : 1)
        }
      }
    }
  }
}
