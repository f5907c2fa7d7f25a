// Each layer of a node passes on those below it, up to `Supervisor`.
@_exported import Catalog
@_exported import Execution
@_exported import JobModel
@_exported import Queueing
