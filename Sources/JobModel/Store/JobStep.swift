/// One element of a list of transitions.
package struct JobStep: Sendable {
  package let id: JobID
  package let transition: JobTransition
  package let ending: EndDetails?
  /// The API key that the job's history names.
  package var who: String

  package init(_ id: JobID, _ transition: JobTransition, ending: EndDetails? = nil, who: String = JobEvent.caller) {
    (self.id, self.transition, self.ending, self.who) = (id, transition, ending, who)
  }
}

package typealias StepResult = Result<JobRecord, JobStoreError>
