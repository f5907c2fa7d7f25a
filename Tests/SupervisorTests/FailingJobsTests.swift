import JobFixtures
import Testing

@testable import Runners

struct FailingJobsTests {
  private let jobs = FailingJobs()
  private let start = ContinuousClock.now

  private func end(
    _ id: String, _ error: String? = "exit status 1", cause: EndCause? = nil, task: String? = nil,
    step: String? = nil, index: Int? = nil, at second: Int = 0
  ) {
    let variables = [VariableName(trusted: "HERO_STEP"): step, VariableName(trusted: "HERO_INDEX"): index?.description]
    let job = sampleJob(id, environment: variables.compactMapValues(\.self))
      .with(payload: task.map { #"{"task": "\#($0)"}"# })
    let record = JobRecord(job: job, createdAt: .now, result: error.map(JobResult.error) ?? .success(""))
    jobs.noteEnd(of: record, cause ?? error.map { _ in .exit }, at: start + .seconds(second))
  }

  private func problems(at second: Int = 60) -> [Problem] { jobs.problems(at: start + .seconds(second)) { _ in true } }
  private func subjects(at second: Int = 60) -> [String] { problems(at: second).map(\.subject).sorted() }

  @Test func `ten failures and a minute open it, with the commonest cause, and a success ends it`() {
    for n in 0..<10 { end("j\(n)", n < 7 ? "exit status 2: login \(n) expired" : "timed out") }
    #expect(subjects(at: 59) == [])
    #expect(problems().map(\.cause) == ["the last 10 have failed, 7 with: exit status 2: login 6 expired"])
    end("tolerated", nil, cause: .exit)
    end("ping@2026-01-01T00:00:00Z", nil)
    #expect(subjects() == ["r"])
    end("good", nil)
    #expect(subjects() == [])
  }

  @Test func `rare failures add up, and an hour without one ends it`() {
    for n in 0..<10 {
      #expect(subjects(at: n * 7200) == [])
      end("j\(n)", at: n * 7200)
    }
    #expect(subjects(at: 9 * 7200 + 3599) == ["r"])
    #expect(subjects(at: 9 * 7200 + 3600) == [])
  }

  @Test func `groups count once, and stops, dependents and scheduled runs not at all`() {
    for n in 0..<30 {
      end("array.\(n)", index: n)
      end("run.s\(n)", step: "s\(n)")
      end("run.wide.\(n)", step: "wide", index: n)
      end("map-1f.\(n)", task: "t")
      end("x.\(n)", task: "t")
      end("retried")
      for cause in [EndCause.stopped, .dependency, .runnerRemoved, .interrupted] { end("j\(n)", cause: cause) }
      end("s\(n)@2026-01-01T00:00:00Z")
      end("s\(n)@2026-01-01T00:00:00Z.step", step: "step")
    }
    for n in 0..<4 { end("plain\(n)") }
    #expect(subjects() == [])
    end("tenth")
    #expect(subjects() == ["r"])
  }

  @Test func `other successes hide neither a task nor a later step`() {
    for n in 0..<10 {
      end("call\(n)", task: "charge")
      end("run\(n).build", nil, step: "build")
      end("run\(n).deploy", step: "deploy")
    }
    #expect(subjects() == ["r/charge", "r/deploy"])
    end("good", nil, task: "charge")
    #expect(subjects() == ["r/deploy"])
  }

  @Test(arguments: [(1, "r/t0"), (5, "r")])
  func `one fault is one problem`(tasks: Int, subject: String) {
    for round in 0..<2 {
      for n in 0..<100 { end("j\(round)-\(n)", task: "t\(n % tasks)") }
      #expect(subjects() == [subject])
    }
    end("good", nil, task: "t0")
    #expect(subjects() == [])
  }

  @Test func `many names displace neither a busy task nor an open problem`() {
    for n in 0..<300 {
      for attempt in 0..<10 { end("j\(n)-\(attempt)", task: "t\(n)", at: n) }
      end("busy\(n)", task: "busy", at: n)
      end("good", nil)
    }
    let found = subjects(at: 400)
    #expect(found.count == FailingJobs.partsPerRunner && found.contains("r/busy"))
    end("another", task: "new", at: 400)
    #expect(subjects(at: 400) == found)
  }

  @Test func `a new owner continues what was announced, but does not reopen it`() {
    let announced = [Problem(.jobsFailing, subject: "r/t", runner: RunnerName(trusted: "r"), cause: "c", remedy: "r")]
    jobs.inherit(announced, at: start) { _ in false }
    #expect(jobs.problems(at: start) { _ in false } == [] && problems(at: 0) == announced)
    end("good", nil, task: "t")
    jobs.inherit(announced, at: start) { _ in true }
    #expect(subjects() == [])
  }
}
