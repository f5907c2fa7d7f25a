/// One element of a list of transitions.
package struct JobStep: Sendable {
  package let id: JobID
  /// The job's runner, if the caller knows it. That spares a store the lookup.
  package let runner: RunnerName?
  package let transition: JobTransition
  package let ending: EndDetails?
  /// The API key that the job's history names.
  package var who: String

  package init(
    _ id: JobID, of runner: RunnerName? = nil, _ transition: JobTransition, ending: EndDetails? = nil,
    who: String = JobEvent.caller
  ) {
    (self.id, self.runner, self.transition, self.ending, self.who) = (id, runner, transition, ending, who)
  }
}

package typealias StepResult = Result<JobRecord, JobStoreError>
