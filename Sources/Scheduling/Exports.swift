@_exported import Registry
