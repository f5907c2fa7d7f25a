// The built-in executors read the payload from a file. On standard input, the script would be shared with the commands
// that it starts, and one that consumes its input would cut the script off mid-line.

extension ExecutorConfiguration {
  static let shell = Self(name: .shell, command: ["/bin/sh", "{payload_file}"], payload: .file)
  /// Unbuffered, so that `print` reaches the job's log while it runs.
  static let python = Self(
    name: .python, command: ["python3", "-u", "-c", pythonLoader, "{payload_file}"], payload: .file)

  /// Whether this is `shell`, possibly configured with a user, limits or a sandbox.
  var honoursShebang: Bool { name == .shell && command == Self.shell.command }

  /// Runs the payload as `__main__`, importing from the working directory and not from the payload's, which all jobs
  /// share. `PYTHONSAFEPATH` would also affect child interpreters, and `-P` needs Python 3.11. The handler removes this
  /// loader from tracebacks.
  private static let pythonLoader = """
    import os, sys
    del sys.argv[0]
    __file__ = sys.argv[0]
    sys.path[:] = [os.getcwd(), *filter(None, sys.path), ""]
    try:
        with open(__file__, "rb") as file:
            code = compile(file.read(), __file__, "exec")
        del os, sys, file
        exec(globals().pop("code"))
    except BaseException as __error:
        __error.__traceback__ = __error.__traceback__.tb_next
        raise
    """
}
