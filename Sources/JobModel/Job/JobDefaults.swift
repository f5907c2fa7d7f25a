// The defaults that are written into a job when it is created. A job without them, as releases before 0.7.0 and the
// contract's methods store it, runs under /bin/sh and completes with its main process.

extension JobOptions {
  /// Adds the defaults that the stated fields leave open.
  package mutating func addDefaults(for executor: ExecutorName) {
    rules.errexit = executor == .shell && rules.strict != false
    rules.grace = waitFor == nil && executor.hasProcess
  }

  /// Removes the defaults, and the fields that only decline them. Neither identifies a job or affects a result, so a job
  /// of an earlier release equals its repetition.
  package mutating func forgetDefaults() {
    (rules.errexit, rules.grace) = (false, false)
    if rules.strict == false { rules.strict = nil }
    if waitFor == .main { waitFor = nil }
  }
}

extension ExecutorName {
  fileprivate var hasProcess: Bool { self != .echo && self != .task }
}

extension StepRules {
  /// Whether one of two declines the strict shell that the other has.
  package func contradicts(_ other: StepRules) -> Bool {
    errexit && other.strict == false || other.errexit && strict == false
  }
}

extension Job {
  package var hasDefaults: Bool { rules.errexit || rules.grace }

  /// The job as it is stored while a member would ignore the defaults.
  package var withoutDefaults: Job {
    guard hasDefaults, var options else { return self }
    (options.rules.errexit, options.rules.grace) = (false, false)
    return with(options: options)
  }

  /// The options with which a new job would behave like this one: they decline each default that it lacks.
  package var statedOptions: JobOptions {
    var options = options ?? .plain
    if executor == .shell, !options.rules.errexit, options.rules.strict == nil { options.rules.strict = false }
    if executor.hasProcess, !options.rules.grace, options.waitFor == nil { options.waitFor = .main }
    return options
  }

  /// Whether one of two equal jobs declines a default that the other has.
  package func contradictsDefaults(of other: Job) -> Bool {
    rules.contradicts(other.rules) || rules.grace && other.options?.waitFor == .main
      || other.rules.grace && options?.waitFor == .main
  }
}
