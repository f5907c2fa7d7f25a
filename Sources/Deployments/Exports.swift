@_exported import Work
