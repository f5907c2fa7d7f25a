import EventLoop
import JobModel
import JobStoreSupport
import TestKit
import Testing

@Suite("Waits for the ends of jobs", .timeLimit(.minutes(2)))
struct JobEndsTests {
  private let id = JobID(trusted: "job")

  @Test("all who wait for a job are told its end, and nobody else")
  func resolve() async throws {
    try await withLoop { [id] loop in
      let store = Store(on: loop)
      let other = Task { await store.wait(for: JobID(trusted: "other")) }
      let waits = (0..<3).map { _ in Task { await store.wait(for: id) } }
      await eventually { await store.count == 4 }
      await store.resolve(id, .failure(.notFound(id)))
      for wait in waits { #expect(await wait.value == .failure(.notFound(id))) }
      #expect(await store.count == 1)
      await store.close()
      #expect(await other.value == .failure(.closed))
      #expect(await store.count == 0)
    }
  }

  @Test("a job that has ended before is not waited for")
  func endedBefore() async throws {
    try await withLoop { [id] loop in
      let store = Store(on: loop)
      #expect(await store.wait(for: id, found: .failure(.notFound(id))) == .failure(.notFound(id)))
      #expect(await store.count == 0)
    }
  }

  @Test("a wait whose task is cancelled leaves nothing behind")
  func cancel() async throws {
    try await withLoop { [id] loop in
      let store = Store(on: loop)
      let wait = Task { await store.wait(for: id) }
      await eventually { await store.count == 1 }
      wait.cancel()
      #expect(await wait.value == .failure(.cancelled))
      #expect(await store.count == 0)
    }
  }
}

private actor Store {
  private nonisolated let loop: EventLoop
  nonisolated var unownedExecutor: UnownedSerialExecutor { loop.asUnownedSerialExecutor() }
  private let ends: JobEnds

  init(on loop: EventLoop) {
    self.loop = loop
    ends = JobEnds(on: loop)
  }

  var count: Int { ends.count }
  func resolve(_ id: JobID, _ end: JobEnds.End) { ends.resolve(id, end) }
  func close() { ends.close() }

  func wait(for id: JobID, found end: JobEnds.End? = nil) async -> JobEnds.End {
    do throws(JobStoreError) {
      return .success(try await ends.wait(for: id) { wait in if let end { wait.resolve(end) } })
    } catch {
      return .failure(error)
    }
  }
}
