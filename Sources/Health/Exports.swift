@_exported import Deployments
@_exported import Maintenance
