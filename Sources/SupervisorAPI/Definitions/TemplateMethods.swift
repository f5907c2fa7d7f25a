import JSONRPC
import Supervisor

// The methods that store and read templates.

extension SupervisorAPI {
  var templateMethods: [String: Method<APICall>] {
    [
      "template.set": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "name"] + Template.fields)
        try grant.refuseWorkerService()
        let template = try await mapCatalogErrors { try await catalog.templates.set(params, grant) }
        return await describe(template: template, inFull: true)
      },
      "template.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "name"])
        try grant.refuseWorkerService()
        let name: TemplateName = try params.name("name")
        let keys = try await catalog.templates.delete(name, grant)
        return keys.isEmpty ? .null : ["keys": JSON(strings: keys)]
      },
      "template.get": Method(parameters: ["name"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        return try await describe(template: catalog.templates.template(params.name("name"), grant), inFull: true)
      },
      "template.list": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) -> JSON in
        let grant = try authenticator.admit(params, call)
        var listed: [JSON] = []
        for template in registry.overrides.templates.all where template.runners.allSatisfy({ grant.allows($0) }) {
          listed.append(await describe(template: template, inFull: false))
        }
        return ["templates": .array(listed)]
      },
    ]
  }

  private func describe(template: Template, inFull: Bool) async -> JSON {
    var object = template.outline
    object["owner"] = await owner(.template, template.name.rawValue)
    if inFull, !template.warnings.isEmpty { object["warnings"] = JSON(strings: template.warnings) }
    if inFull { for (field, value) in template.members.members { object[field] = value } }
    return .object(object)
  }
}
