import Testing

@testable import JobModel
@testable import Queueing

@Suite struct NodeReservationTests {
  private let start = ContinuousClock.now
  private var reservation = NodeReservation()

  /// Returns the position of the job that reserves after some seconds, and the index of its node.
  private mutating func review(_ seconds: ClosedRange<Int>, _ jobs: [Backlog.Ticket], free: [Int]) -> [Int] {
    var labels = NodeLabels()
    labels.resources = ResourceAmounts(["gpus": 4])
    let nodes = free.enumerated().map { index, count in
      (
        node: WorkNode(.peer(NodeName(trusted: "n\(index)")), executors: [.echo], labels: labels),
        room: NodeRoom(attainable: labels.resources, free: ResourceAmounts(["gpus": count]))
      )
    }
    let heads = jobs.map { Backlog.Head(lane: .init($0), position: $0.position) }
    let candidates = Candidates(heads: .init(heads), size: { $0.lane.needs.shape?.resources })
    for second in seconds {
      reservation.review(candidates, on: nodes, patience: .seconds(10), at: start + .seconds(second))
    }
    guard let choice = reservation.choice else { return [] }
    return [Int(choice.head.position), nodes.firstIndex { $0.node.site == choice.site }!]
  }

  private func job(_ position: Int64, gpus: Int, priority: Int = 0) -> Backlog.Ticket {
    sampleTicket(position) { ($0.resources, $0.priority) = (ResourceAmounts(["gpus": gpus]), priority) }
  }

  @Test mutating func `the first job that can fit reserves the closest node, and moves only to a closer one`() {
    let jobs = [job(1, gpus: 5), job(2, gpus: 4), job(3, gpus: 3)]
    #expect(review(0...9, jobs, free: [0, 1, 0]) == [])
    #expect(review(10...10, jobs, free: [0, 1, 0]) == [2, 1])
    #expect(review(11...20, jobs, free: [1, 0, 1]) == [2, 1])
    #expect(review(21...21, jobs, free: [1, 0, 2]) == [2, 2])
    #expect(review(22...22, jobs, free: [1, 0]) == [2, 0])
    #expect(review(23...23, [jobs[2]], free: [1, 0]) == [])
  }

  @Test mutating func `a reservation outlasts an urgent job, but not a stream of them`() {
    let large = job(1, gpus: 4)
    #expect(review(0...10, [large], free: [1]) == [1, 0])
    #expect(review(11...15, [job(2, gpus: 2, priority: 9), large], free: [1]) == [1, 0])
    #expect(review(16...20, [job(3, gpus: 2, priority: 9), large], free: [1]) == [])
  }
}
