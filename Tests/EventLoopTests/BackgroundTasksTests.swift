import EventLoop
import Synchronization
import TestKit
import Testing

@Suite(.timeLimit(.minutes(5))) struct BackgroundTasksTests {
  @Test func `ends all tasks, also one that a cancelled task starts`() async throws {
    try await withLoop { loop in
      let tasks = BackgroundTasks(on: loop)
      let last = Promise<Bool>(on: loop)
      tasks.start {
        try? await loop.sleep(for: .seconds(3600))
        tasks.start {
          try? await loop.sleep(for: .seconds(3600))
          last.resolve(Task.isCancelled)
        }
      }
      await tasks.cancelAndWait()
      #expect(last.current == true)
    }
  }

  @Test func `a task that starts after the end begins cancelled`() async throws {
    try await withLoop { loop in
      let (tasks, wasCancelled) = (BackgroundTasks(on: loop), Promise<Bool>(on: loop))
      await tasks.cancelAndWait()
      await tasks.start { wasCancelled.resolve(Task.isCancelled) }.value
      #expect(wasCancelled.current == true)
    }
  }
}

@Suite(.timeLimit(.minutes(5))) struct RunToCompletionTests {
  @Test func `returns the handles that were left open, instead of trapping or waiting for them`() throws {
    let loop = try EventLoop()
    #expect(loop.runToCompletion { Timer(on: loop).schedule(after: .seconds(120)) {} }.leaked == ["timer"])
  }

  @Test func `also returns a handle that remaining work has opened`() throws {
    let loop = try EventLoop()
    let (_, leaked) = loop.runToCompletion {
      loop.executeInNextTurn { Timer(on: loop).schedule(after: .seconds(120)) {} }
    }
    #expect(leaked == ["timer"])
  }

  @Test func `a cancelled task that sleeps at the very end leaves no handle open`() throws {
    let loop = try EventLoop()
    let (_, leaked) = loop.runToCompletion {
      Task(executorPreference: loop) { try await loop.sleep(for: .seconds(120)) }.cancel()
    }
    #expect(leaked.isEmpty)
  }
}

@Suite(.timeLimit(.minutes(5))) struct AlarmTests {
  @Test func `only the latest deadline fires, and the same one can be set again afterwards`() async throws {
    try await withLoop { loop in
      let alarm = Alarm<Int>(on: loop)
      for _ in 0..<2 {
        let fired = Promise<String>(on: loop)
        alarm.set(to: 1, delay: { .milliseconds($0) }, { fired.resolve("replaced") })
        alarm.set(to: 5, delay: { .milliseconds($0) }, { fired.resolve("latest") })
        alarm.set(to: 5, delay: { _ in .zero }, { fired.resolve("unchanged") })
        #expect(await fired.value() == "latest")
      }
      // `withLoop` fails if this leaves its timer open.
      alarm.set(to: 3600, delay: { .seconds($0) }, {})
      alarm.set(to: nil, delay: { .seconds($0) }, {})
    }
  }
}

@Suite(.timeLimit(.minutes(5))) struct ConcurrentlyTests {
  @Test func `a timeout cancels the work, and work that ends cancels the timeout`() async throws {
    try await withLoop { loop in
      let late = await loop.withTimeout(.milliseconds(1)) {
        try? await loop.sleep(for: .seconds(3600))
        return 1
      }
      #expect(late == nil)
      #expect(await loop.withTimeout(.seconds(3600)) { 2 } == 2)
    }
  }

  @Test func `concurrent tasks inherit the caller's loop`() async throws {
    try await withLoop { loop in
      let task = Task(executorPreference: loop) { await [1, 2].concurrentMap { _ in loop.isCurrent } }
      #expect(await task.value == [true, true])
    }
  }

  @Test func `results keep their order, and no more tasks run than allowed`() async throws {
    try await withLoop { loop in
      let counts = Mutex((running: 0, most: 0))
      let results = await Array(0..<10).concurrentMap(atOnce: 3, on: loop) { number -> Int? in
        counts.withLock { $0 = ($0.running + 1, max($0.most, $0.running + 1)) }
        try? await loop.sleep(for: .milliseconds(10 - number))
        counts.withLock { $0.running -= 1 }
        return number == 4 ? nil : number
      }
      #expect(results == [0, 1, 2, 3, nil, 5, 6, 7, 8, 9])
      #expect(counts.withLock { $0.most } == 3)
    }
  }
}
