import Foundation
import Hummingbird
import SupervisorClient

let environment = ProcessInfo.processInfo.environment
let endpoints = (environment["HERO_ENDPOINTS"] ?? "127.0.0.1:8082").split(separator: ",").map(String.init)
let client = try SupervisorClient(endpoints, key: environment["HERO_SECRET"])

let router = Router()

// The name reaches the script as a variable, so the shell never reads it as code.
router.post("greetings/:name") { [client] _, context -> String in
  let name = try context.parameters.require("name")
  let job = SupervisorClient.Job(
    #"echo "Hello, $NAME""#, timeout: .seconds(60), environment: ["NAME": name], contextID: "greetings")
  return try await client.submit(job)
}

router.get("output/:id") { [client] _, context -> Response in
  let log = client.log(ofJob: try context.parameters.require("id"))
  return Response(status: .ok, body: ResponseBody(asyncSequence: log.map { ByteBuffer(bytes: $0.bytes) }))
}

let port = environment["PORT"].flatMap { Int($0) } ?? 8080
try await Application(router: router, configuration: .init(address: .hostname("127.0.0.1", port: port))).runService()
await client.close()
