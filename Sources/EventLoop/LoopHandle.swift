import CLibUV

/// The base class of libuv handles. It manages the memory that libuv uses until the handle is closed.
///
/// An open libuv handle retains its Swift object, so even an unreferenced object lives until `close`.
public class LoopHandle: @unchecked Sendable {
  // @unchecked: confined to the loop's thread; every entry point checks that.

  /// The loop whose thread this handle is confined to.
  public let loop: EventLoop
  /// The libuv structure, such as a `uv_tcp_t`.
  let memory: UnsafeMutableRawPointer
  /// The label shown in `EventLoop.liveHandles`.
  let kind: String
  /// Whether `close` was called.
  public private(set) var isClosed = false
  /// Whether libuv uses `memory`: from `opened` until the close callback, which runs after `isClosed` is set.
  private var isOpen = false

  init<Handle>(_ type: Handle.Type, kind: String, on loop: EventLoop) {
    loop.preconditionCurrent()
    self.loop = loop
    self.kind = kind
    memory = .allocate(byteCount: MemoryLayout<Handle>.size, alignment: MemoryLayout<Handle>.alignment)
    memory.initializeMemory(as: UInt8.self, repeating: 0, count: MemoryLayout<Handle>.size)
  }

  deinit {
    precondition(!isOpen, "a handle is freed that libuv still uses")
    memory.deallocate()
  }

  func pointer<Handle>(_ type: Handle.Type = Handle.self) -> UnsafeMutablePointer<Handle> {
    memory.assumingMemoryBound(to: type)
  }

  /// The descriptor of an open socket or pipe; `nil` once the handle is closed.
  package final var fileDescriptor: Int32? {
    var descriptor: Int32 = -1
    return !isClosed && uv_fileno(pointer(), &descriptor) == 0 ? descriptor : nil
  }

  /// Retains the object until `close`. Call it after a successful `uv_…_init`.
  func opened() {
    pointer(uv_handle_t.self).pointee.data = Unmanaged.passRetained(self).toOpaque()
    isOpen = true
    loop.noteOpenedHandle()
  }

  /// The Swift object of a handle that libuv hands to a callback.
  static func of(_ handle: UnsafeMutableRawPointer) -> Self {
    let data = handle.assumingMemoryBound(to: uv_handle_t.self).pointee.data!
    return unsafeDowncast(Unmanaged<LoopHandle>.fromOpaque(data).takeUnretainedValue(), to: Self.self)
  }

  /// Closes the handle and fails pending operations. Idempotent.
  public func close() {
    loop.preconditionCurrent()
    guard !isClosed else { return }
    isClosed = true
    willClose()
    if isOpen { closeHandle() }
  }

  /// Subclasses override this to resume waiters and release handlers.
  func willClose() {}

  /// Calls `uv_close`, whose callback releases the reference that `opened` took.
  func closeHandle() {
    uv_close(pointer()) { handle in
      let object = Unmanaged<LoopHandle>.fromOpaque(handle!.pointee.data).takeRetainedValue()
      object.loop.runCallback { _ in object.isOpen = false }
    }
  }
}
