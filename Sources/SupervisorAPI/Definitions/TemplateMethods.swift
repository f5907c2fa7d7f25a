import JSONRPC
import Supervisor

// The methods that store and read templates.

extension SupervisorAPI {
  var templateMethods: [String: Method<APICall>] {
    [
      "template.set": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "name"] + Template.fields)
        try grant.refuseWorkerService()
        let (template, warning) = try await mapCatalogErrors { try await writers.templates.set(params, grant) }
        return await describe(
          template: template,
          warnings: SettingWarnings().about(template) + [template.orderWarning, warning].compactMap(\.self))
      },
      "template.delete": Method(parameters: ["params"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call, fields: ["secret", "name"])
        try grant.refuseWorkerService()
        let name: TemplateName = try params.name("name")
        let keys = try await writers.templates.delete(name, grant)
        return keys.isEmpty ? .null : ["keys": JSON(strings: keys)]
      },
      "template.get": Method(parameters: ["name"], byName: ["secret"]) { (params, call) async throws(JSONRPCError) in
        let grant = try authenticator.admit(params, call)
        let template = try writers.templates.template(params.name("name"), grant)
        return await describe(template: template, warnings: template.warnings)
      },
      "template.list": Method(byName: ["secret"]) { (params, call) async throws(JSONRPCError) -> JSON in
        let grant = try authenticator.admit(params, call)
        var listed: [JSON] = []
        for template in registry.catalog.templates.all where template.runners.allSatisfy({ grant.allows($0) }) {
          listed.append(.object(await outline(of: template)))
        }
        return ["templates": .array(listed)]
      },
    ]
  }

  private func outline(of template: Template) async -> JSONObject {
    var object = template.outline
    object["owner"] = await owner(.template, template.name.rawValue)
    return object
  }

  private func describe(template: Template, warnings: [String]) async -> JSON {
    var object = await outline(of: template)
    if !warnings.isEmpty { object["warnings"] = JSON(strings: warnings) }
    for (field, value) in template.members.members { object[field] = value }
    return .object(object)
  }
}
