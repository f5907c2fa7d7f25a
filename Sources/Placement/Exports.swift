@_exported import Runners
