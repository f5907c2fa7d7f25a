// Programs that import `Supervisor` also see the targets that it is built from.
@_exported import Catalog
@_exported import Execution
@_exported import JobModel
@_exported import Queueing
