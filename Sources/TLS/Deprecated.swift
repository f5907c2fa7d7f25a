// Names of earlier releases, kept so that programs written against them still compile.

/// The system's OpenSSL.
public enum OpenSSL {
  @available(*, deprecated, message: "OpenSSL is linked, so it is always loaded.")
  public static func load() {}
}
