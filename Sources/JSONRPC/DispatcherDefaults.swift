/// The default limits of a `Dispatcher`.
public enum DispatcherDefaults {
  /// The maximum number of calls in one batch.
  public static let maximumBatch = 1000
  /// The maximum size of a response.
  public static let maximumResponseBytes = 10 << 20
}
