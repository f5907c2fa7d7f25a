import JobModel
import JobStoreSupport
import Synchronization
import Testing

@Suite("Steps that are not stored yet")
struct StepQueueTests {
  private var queue = StepQueue<Step>()

  @Test("steps gather while a transaction is under way, and the next one has them in their order")
  mutating func gather() {
    for number in 1...3 { queue.add(Step(number)) }
    queue.begin(upTo: 2)
    queue.add(Step(4))
    #expect(queue.inFlight.map(\.number) == [1, 2])
    #expect(queue.first?.number == 1)
    queue.end()
    queue.begin()
    #expect(queue.inFlight.map(\.number) == [3, 4])
    #expect(queue.waiting.isEmpty && !queue.isEmpty)
    queue.end()
    #expect(queue.isEmpty)
  }

  @Test("what was not written comes before what was asked for later")
  mutating func putBack() {
    for number in 1...2 { queue.add(Step(number)) }
    queue.begin()
    queue.add(Step(3))
    queue.putBack([queue.inFlight[1]])
    queue.end()
    #expect(queue.waiting.map(\.number) == [2, 3])
  }

  @Test("only callers of steps that wait and are not kept are refused")
  mutating func refuse() {
    let steps = (1...4).map(Step.init)
    for step in steps { queue.add(step) }
    queue.begin(upTo: 1)
    var asked: [Int] = []
    queue.refuse(.closed) { step in
      asked.append(step.number)
      return step.number == 3
    }
    #expect(asked == [2, 3, 4])
    #expect(queue.waiting.map(\.number) == [3])
    #expect(steps.map(\.refusal) == [nil, .closed, nil, .closed])
  }
}

private final class Step: QueuedStep {
  let number: Int
  private let told = Mutex<JobStoreError?>(nil)
  var refusal: JobStoreError? { told.withLock { $0 } }

  init(_ number: Int) { self.number = number }
  func refuse(_ error: JobStoreError) { told.withLock { $0 = error } }
}
