// `Schedule.init(configured:path:)` was released in this module.
@_exported import Catalog
