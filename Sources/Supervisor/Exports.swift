// Programs that import `Supervisor` also see the targets that it is built from.
@_exported import Catalog
@_exported import Execution
@_exported import Hosting
@_exported import JobModel
@_exported import Placement
@_exported import Queueing
@_exported import Registry
@_exported import Runners
@_exported import Scheduling
@_exported import Services
