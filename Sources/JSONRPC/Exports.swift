// Parameters, results and errors are JSON values, so every user of this module needs that one too.
@_exported import JSON
