openapi: 3.1.0
info:
  title: kvnode HTTP API
  version: "1"
  description: >-
    Served by kv web. Later versions may add fields to any answer. A write may have the header Kvnode-Sent, with the
    server's time at sending. It is then refused as too_late unless it arrives within 10 seconds.
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - url: .
security: [{}, {cookie: []}, {basic: []}, {bearer: []}]

paths:
  /entries/{path}:
    get:
      operationId: getEntry
      summary: Read an entry
      parameters:
        - $ref: "#/components/parameters/path"
      responses:
        "200":
          description: The entry.
          headers: {ETag: {$ref: "#/components/headers/ETag"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Entry"}}}
        default: {$ref: "#/components/responses/Problem"}
    put:
      operationId: putEntry
      summary: Write a value
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ifNoneMatch"
        - $ref: "#/components/parameters/ack"
        - $ref: "#/components/parameters/author"
        - {name: ttl, in: query, description: "Delete the value after this time, such as 30s.", schema: {type: string}}
        - {name: raw, in: query, description: "Write even at a device's path, or beyond a helper's limits.", schema: {type: boolean}}
        - {name: if_changed, in: query, description: "Skip the write if the value is the same.", schema: {type: boolean}}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Value"}}}
      responses:
        "200":
          description: Written.
          headers: {ETag: {$ref: "#/components/headers/ETag"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Written"}}}
        "202": {$ref: "#/components/responses/Unconfirmed"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: deleteEntry
      summary: Delete an entry
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/ack"
        - $ref: "#/components/parameters/author"
      responses:
        "200":
          description: Deleted.
          content: {application/json: {schema: {$ref: "#/components/schemas/Written"}}}
        "202": {$ref: "#/components/responses/Unconfirmed"}
        default: {$ref: "#/components/responses/Problem"}
  /entries:
    get:
      operationId: listEntries
      summary: List entries in path order
      parameters:
        - $ref: "#/components/parameters/below"
        - $ref: "#/components/parameters/pattern"
        - $ref: "#/components/parameters/depth"
        - $ref: "#/components/parameters/limit"
        - {name: keys, in: query, description: "Leave out the values.", schema: {type: boolean}}
        - {name: after, in: query, description: "The `next` of the previous page, within five minutes. All pages then show one moment.", schema: {type: string}}
      responses:
        "200":
          description: One page.
          content: {application/json: {schema: {$ref: "#/components/schemas/Entries"}}}
        default: {$ref: "#/components/responses/Problem"}
  /children/{path}:
    get:
      operationId: listChildren
      summary: List the next level
      parameters:
        - $ref: "#/components/parameters/path"
      responses:
        "200":
          description: Up to 1000 children.
          content: {application/json: {schema: {$ref: "#/components/schemas/Children"}}}
        default: {$ref: "#/components/responses/Problem"}
  /batch:
    post:
      operationId: writeBatch
      summary: Make all of several writes, or none
      parameters:
        - $ref: "#/components/parameters/ack"
        - $ref: "#/components/parameters/author"
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Batch"}}}
      responses:
        "200":
          description: Written.
          content: {application/json: {schema: {$ref: "#/components/schemas/BatchResult"}}}
        "202": {$ref: "#/components/responses/Unconfirmed"}
        default: {$ref: "#/components/responses/Problem"}
  /edits:
    post:
      operationId: editHouse
      summary: Make or undo several writes, once the rules that they affect are accepted
      parameters:
        - $ref: "#/components/parameters/ack"
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Edit"}}}
      responses:
        "200":
          description: Written if done is true.
          content: {application/json: {schema: {$ref: "#/components/schemas/EditResult"}}}
        "202": {$ref: "#/components/responses/Unconfirmed"}
        default: {$ref: "#/components/responses/Problem"}
  /typed:
    post:
      operationId: readTyped
      summary: Say what a typed text means, without writing it
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [text]
              properties:
                text: {type: string}
                locale: {type: string, default: en}
                path: {type: string, description: "The value that the text is for. It gives the type, the unit and the limits."}
                type: {enum: [any, number, boolean, text, json]}
                unit: {type: string, description: "Without a path, the unit of the answer."}
                min: {type: number}
                max: {type: number}
                shown: {type: string, description: The unit of a number that is typed without one.}
                states: {type: array, items: {type: string}, description: The words for false and true.}
                difference: {type: boolean, description: The number is a difference.}
                threshold: {type: boolean, description: "The number is compared with the value, so its limits do not apply."}
      responses:
        "200":
          description: The value, or the choices if the text is ambiguous.
          content:
            application/json:
              schema:
                type: object
                properties:
                  value: {}
                  choices: {type: array, items: {type: object, required: [text, number], properties: {text: {type: string}, number: {type: number}}}}
        default: {$ref: "#/components/responses/Problem"}
  /points/{path}:
    get:
      operationId: getPoint
      summary: Read a value with its meaning, quality and last command
      parameters:
        - $ref: "#/components/parameters/path"
      responses:
        "200":
          description: The point, whether or not it has a value.
          content: {application/json: {schema: {$ref: "#/components/schemas/Point"}}}
        default: {$ref: "#/components/responses/Problem"}
  /commands/{path}:
    post:
      operationId: command
      summary: Command a point, and wait for the outcome
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/author"
        - {name: wait, in: query, description: "The longest wait for the outcome; 5s by default, 60s at most.", schema: {type: string}}
        - {name: ttl, in: query, description: "Make the command a lease of this length, such as 30s.", schema: {type: string}}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Value"}}}
      responses:
        "200":
          description: Done, sent or adjusted. Other outcomes are the problem not_carried_out.
          content: {application/json: {schema: {$ref: "#/components/schemas/Result"}}}
        "202":
          description: Pending, or written but not confirmed by the node.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Problem"}
  /holds:
    get:
      operationId: listHolds
      summary: List the points that people or safety rules hold
      parameters:
        - $ref: "#/components/parameters/below"
      responses:
        "200":
          description: As kv holds.
          content: {application/json: {schema: {$ref: "#/components/schemas/Holds"}}}
        default: {$ref: "#/components/responses/Problem"}
  /weeks/{path}:
    put:
      operationId: saveWeek
      summary: Write a value of the kind week, given as its slots. If-Match makes it conditional
      parameters:
        - $ref: "#/components/parameters/path"
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Week"}}}
      responses:
        "200":
          description: Written.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Problem"}
  /holds/{path}:
    put:
      operationId: hold
      summary: Keep a point at a value for some time
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/author"
        - {name: for, in: query, required: true, description: "The length, such as 2h.", schema: {type: string}}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Value"}}}
      responses:
        "200":
          description: Carried out. Other outcomes are the problem not_carried_out.
          content: {application/json: {schema: {$ref: "#/components/schemas/Result"}}}
        "202":
          description: Pending, or written but not confirmed by the node.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: release
      summary: Give a point back to the rules
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/author"
        - {name: safety, in: query, description: "Delete its safety holds instead.", schema: {type: boolean}}
      responses:
        "200":
          description: Carried out. Other outcomes are the problem not_carried_out.
          content: {application/json: {schema: {$ref: "#/components/schemas/Result"}}}
        "202":
          description: Pending, or written but not confirmed by the node.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Problem"}
  /why/{path}:
    get:
      operationId: getCause
      summary: Read the command, rule or controller behind a value
      parameters:
        - $ref: "#/components/parameters/path"
      responses:
        "200":
          description: The cause, as in kv why.
          content: {application/json: {schema: {$ref: "#/components/schemas/Cause"}}}
        default: {$ref: "#/components/responses/Problem"}
  /uses/{path}:
    get:
      operationId: listUses
      summary: List the bindings, rules and dashboards that read or write a path, or anything below it
      parameters:
        - $ref: "#/components/parameters/path"
      responses:
        "200":
          description: As kv uses, within the configuration that the user may read.
          content: {application/json: {schema: {$ref: "#/components/schemas/Uses"}}}
        default: {$ref: "#/components/responses/Problem"}
  /warnings/{path}:
    get:
      operationId: listWarnings
      summary: List the likely mistakes in an agent's stored entry, and in those above and below it
      parameters:
        - $ref: "#/components/parameters/path"
      responses:
        "200":
          description: The warnings that kv edit prints.
          content: {application/json: {schema: {$ref: "#/components/schemas/Warnings"}}}
        default: {$ref: "#/components/responses/Problem"}
  /history/{path}:
    get:
      operationId: getHistory
      summary: Read current and earlier versions
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/limit"
        - {name: since, in: query, description: "RFC 3339, or an age such as 7d.", schema: {type: string}}
      responses:
        "200":
          description: The newest versions first.
          content: {application/json: {schema: {$ref: "#/components/schemas/History"}}}
        default: {$ref: "#/components/responses/Problem"}
  /undo/{path}:
    post:
      operationId: undo
      summary: Restore an earlier version
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/ack"
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Undo"}}}
      responses:
        "200":
          description: Restored.
          content: {application/json: {schema: {$ref: "#/components/schemas/Written"}}}
        "202": {$ref: "#/components/responses/Unconfirmed"}
        default: {$ref: "#/components/responses/Problem"}
  /series/{path}:
    get:
      operationId: getSeries
      summary: Read points for a plot
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/period"
        - $ref: "#/components/parameters/zone"
        - {name: start, in: query, description: "RFC 3339, or an age such as 7d. Default: a day before the end.", schema: {type: string}}
        - {name: end, in: query, description: "RFC 3339, or an age such as 7d. Default: now.", schema: {type: string}}
        - {name: most, in: query, description: "The number of points; 5000 at most.", schema: {type: integer, default: 1000}}
      responses:
        "200":
          description: The points.
          content: {application/json: {schema: {$ref: "#/components/schemas/Series"}}}
        default: {$ref: "#/components/responses/Problem"}
  /totals/{path}:
    get:
      operationId: getTotals
      summary: Read a counter's increase, or the energy of a power, by period
      parameters:
        - $ref: "#/components/parameters/path"
        - $ref: "#/components/parameters/period"
        - $ref: "#/components/parameters/zone"
        - {name: start, in: query, description: "RFC 3339, or an age such as 7d. Not with period.", schema: {type: string}}
        - {name: end, in: query, description: "RFC 3339, or an age such as 7d. Default: now.", schema: {type: string}}
        - {name: by, in: query, description: "The length of a row. The default depends on period, or else is day.", schema: {enum: [hour, day, week, month, year]}}
      responses:
        "200":
          description: "One row for each hour, day, week, month or year; 10000 at most."
          content: {application/json: {schema: {$ref: "#/components/schemas/Totals"}}}
        default: {$ref: "#/components/responses/Problem"}
  /logbook:
    get:
      operationId: getLogbook
      summary: List changes with their causes, newest first
      parameters:
        - $ref: "#/components/parameters/below"
        - $ref: "#/components/parameters/period"
        - $ref: "#/components/parameters/zone"
        - {name: before, in: query, description: "RFC 3339, or an age such as 7d. For the next page, give the time of the last row.", schema: {type: string}}
        - {name: limit, in: query, description: Rows of the same millisecond are added beyond it., schema: {type: integer, default: 200, maximum: 1000}}
      responses:
        "200":
          description: The lines that the user may read.
          content: {application/json: {schema: {$ref: "#/components/schemas/Logbook"}}}
        default: {$ref: "#/components/responses/Problem"}
  /energy:
    get:
      operationId: getEnergy
      summary: Read the energy bill of a period
      parameters:
        - {name: period, in: query, description: "Such as 2026-12-24, 2026-W52, 2026-12, 2026 or 2026-01-15..2026-02-14.", schema: {type: string, default: month}}
        - {name: zone, in: query, description: "The time zone of the calendar. The default is the house's.", schema: {type: string}}
        - {name: by, in: query, description: The length of a row. The default depends on the period., schema: {enum: [hour, day, week, month, year]}}
        - {name: site, in: query, description: "The dest of an energy manager, if there are several.", schema: {type: string}}
      responses:
        "200":
          description: The meters that the user may read.
          content: {application/json: {schema: {$ref: "#/components/schemas/Bill"}}}
        default: {$ref: "#/components/responses/Problem"}
  /csv:
    post:
      operationId: writeCsv
      summary: Write a table as CSV for a spreadsheet
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [rows]
              properties:
                rows: {type: array, items: {type: array}, description: 'A cell is a text, a number, null, {"day": "2026-12-24"} or {"time": "2026-12-24 18:00:00"}.'}
                decimal_mark: {enum: [".", ","]}
      responses:
        "200":
          description: UTF-8 with a byte-order mark, and with semicolons if the decimal mark is a comma. No text becomes a formula.
          content: {text/csv: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
  /conflicts:
    get:
      operationId: listConflicts
      summary: List entries with concurrent versions
      parameters:
        - $ref: "#/components/parameters/below"
      responses:
        "200":
          description: The entries.
          content: {application/json: {schema: {$ref: "#/components/schemas/Entries"}}}
        default: {$ref: "#/components/responses/Problem"}
  /status:
    get:
      operationId: getStatus
      summary: Read the node's status
      responses:
        "200":
          description: As kv status. Only operators get more than the names.
          content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}
        default: {$ref: "#/components/responses/Problem"}
  /doctor:
    get:
      operationId: diagnose
      summary: Check the node (operators only)
      responses:
        "200":
          description: As kv doctor.
          content: {application/json: {schema: {$ref: "#/components/schemas/Findings"}}}
        default: {$ref: "#/components/responses/Problem"}
  /log/{path}:
    get:
      operationId: getAgentLog
      summary: Read the last lines that the running agent KIND/NAME has logged
      parameters:
        - $ref: "#/components/parameters/path"
      responses:
        "200":
          description: The lines, oldest first.
          content: {application/json: {schema: {$ref: "#/components/schemas/Log"}}}
        default: {$ref: "#/components/responses/Problem"}
  /restart/{path}:
    post:
      operationId: restartAgent
      summary: Make the running agent KIND/NAME stop in order, and start again
      parameters:
        - $ref: "#/components/parameters/path"
      responses:
        "200":
          description: The agent has taken the request.
          content: {application/json: {schema: {type: object, properties: {restarting: {type: boolean}}}}}
        default: {$ref: "#/components/responses/Problem"}
  /drift:
    get:
      operationId: getDrift
      summary: List the entries that differ from the files of the house
      responses:
        "200":
          description: Empty if the house is not kept in files.
          content: {application/json: {schema: {$ref: "#/components/schemas/Paths"}}}
        default: {$ref: "#/components/responses/Problem"}
  /schemas:
    get:
      operationId: getSchemas
      summary: Read the attributes of installed agents
      responses:
        "200":
          description: A JSON Schema for each kind of agent.
          content: {application/json: {schema: {$ref: "#/components/schemas/Catalogue"}}}
        default: {$ref: "#/components/responses/Problem"}
  /check:
    post:
      operationId: checkAgent
      summary: Check a change to an agent's configuration without saving it
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Check"}}}
      responses:
        "200":
          description: What would be wrong.
          content: {application/json: {schema: {$ref: "#/components/schemas/CheckResult"}}}
        default: {$ref: "#/components/responses/Problem"}
  /kinds:
    get:
      operationId: getKinds
      summary: Read the kinds of values
      responses:
        "200":
          description: Title, type and unit of each kind.
          content: {application/json: {schema: {$ref: "#/components/schemas/Catalogue"}}}
        default: {$ref: "#/components/responses/Problem"}
  /device-types:
    get:
      operationId: getDeviceTypes
      summary: Read the types of devices
      responses:
        "200":
          description: The parts of each type.
          content: {application/json: {schema: {$ref: "#/components/schemas/Catalogue"}}}
        default: {$ref: "#/components/responses/Problem"}
  /users:
    get:
      operationId: listUsers
      summary: List the users (operators only)
      responses:
        "200":
          description: As kv user list.
          content: {application/json: {schema: {$ref: "#/components/schemas/Users"}}}
        default: {$ref: "#/components/responses/Problem"}
  /users/{path}:
    put:
      operationId: changeRole
      summary: Make a user an adult, a child or a guest (operators only, with --admin-key)
      parameters: [{name: path, in: path, required: true, description: The name of the user., schema: {type: string}}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Role", required: [role]}}}
      responses:
        "200":
          description: The user has the role.
          content: {application/json: {schema: {$ref: "#/components/schemas/UserName"}}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: removeUser
      summary: Remove a person, or one of their logins (operators only, with --admin-key)
      parameters:
        - {name: path, in: path, required: true, description: The name of the user., schema: {type: string}}
        - {name: login, in: query, description: Remove only this login., schema: {type: string}}
      responses:
        "200":
          description: As kv user remove.
          content: {application/json: {schema: {$ref: "#/components/schemas/UserName"}}}
        default: {$ref: "#/components/responses/Problem"}
  /invitations:
    post:
      operationId: inviteUser
      summary: Give a new or existing user a token, as a link and its QR code (operators only, with --admin-key)
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Role", required: [user, url], properties: {user: {type: string}, url: {type: string, maxLength: 250}}}
      responses:
        "200":
          description: As kv web invite.
          content: {application/json: {schema: {$ref: "#/components/schemas/Invitation"}}}
        default: {$ref: "#/components/responses/Problem"}
  /gateway-logins:
    post:
      operationId: makeGatewayLogin
      summary: Make a login at the broker for a program (operators only, with --admin-key)
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, required: [program], properties: {program: {type: string}}}}}
      responses:
        "200":
          description: As kv mqtt login. The settings contain the password.
          content: {application/json: {schema: {type: object, required: [user, login, settings, is_local]}}}
        default: {$ref: "#/components/responses/Problem"}
  /board-keys:
    post:
      operationId: enterBoardKey
      summary: Hand the encryption key of an ESPHome board to its agent
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [entry, key], properties: {entry: {$ref: "#/components/schemas/Path"}, key: {type: string}}}
      responses:
        "200":
          description: Stored.
          content: {application/json: {schema: {type: object, required: [entry]}}}
        default: {$ref: "#/components/responses/Problem"}
  /test-messages:
    post:
      operationId: sendTestMessage
      summary: Send a test message through a channel, after handing it a token or a user and password
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [entry], properties: {entry: {$ref: "#/components/schemas/Path"}, secret: {type: object}}}
      responses:
        "200":
          description: Its server has accepted the message.
          content: {application/json: {schema: {type: object, required: [entry]}}}
        default: {$ref: "#/components/responses/Problem"}
  /phones:
    put:
      operationId: servePhones
      summary: Let a server that listens on loopback also listen on the network, at the next port (operators only)
      responses:
        "200":
          description: The address for phones.
          content: {application/json: {schema: {type: object, required: [phones], properties: {phones: {type: string}}}}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: stopServingPhones
      summary: Close that listener (operators only)
      responses:
        "200":
          description: Closed.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Problem"}
  /qr-code:
    post:
      operationId: drawQrCode
      summary: Encode a text as a QR code (operators only)
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, required: [text], properties: {text: {type: string, maxLength: 400}}}}}
      responses:
        "200":
          description: The rows of the code, with 1 for a dark module.
          content: {application/json: {schema: {$ref: "#/components/schemas/QrCode"}}}
        default: {$ref: "#/components/responses/Problem"}
  /answers/{path}:
    post:
      operationId: answerQuestion
      summary: Press a button of the question at a path below @.inbox
      parameters:
        - $ref: "#/components/parameters/path"
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, required: [action], properties: {action: {type: string}}}}}
      responses:
        "200":
          description: The answer has counted. A second or late one gets 409.
          content: {application/json: {schema: {type: object, required: [action, by], properties: {action: {type: string}, by: {type: string}}}}}
        default: {$ref: "#/components/responses/Problem"}
  /owntracks:
    post:
      operationId: reportWhereabouts
      summary: Take a message of the OwnTracks app in HTTP mode
      requestBody:
        content: {application/json: {schema: {type: object}}}
      responses:
        "200":
          description: An empty list, as the app expects.
          content: {application/json: {schema: {type: array, maxItems: 0}}}
        default: {$ref: "#/components/responses/Problem"}
  /calls/{path}:
    post:
      operationId: callPage
      summary: Call the function PAGE.NAME of a plug-in page
      parameters:
        - $ref: "#/components/parameters/path"
      requestBody:
        required: true
        content: {application/json: {schema: {type: object}}}
      responses:
        "200":
          description: The function's result.
          content: {application/json: {schema: {$ref: "#/components/schemas/Value"}}}
        default: {$ref: "#/components/responses/Problem"}
  /watch:
    get:
      operationId: watch
      summary: Follow values as server-sent events
      parameters:
        - $ref: "#/components/parameters/below"
        - $ref: "#/components/parameters/pattern"
        - $ref: "#/components/parameters/depth"
        - {name: system, in: query, description: "Include the entries below @.", schema: {type: boolean}}
        - {name: points, in: query, description: "Add the quality and the description of each value.", schema: {type: boolean}}
        - {name: devices, in: query, description: "Watch devices instead: all, or the one at path.", schema: {type: boolean}}
        - {name: steered, in: query, description: "Send the event stream with an ID, and then a WebSocket's messages.", schema: {type: boolean}}
      responses:
        "200":
          description: The events row (a StreamRow), uptodate, gap, problem and node.
          content: {text/event-stream: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: steerWatch
      summary: Start and stop the watches of a steered stream
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [stream, messages]
              properties:
                stream: {type: string}
                messages: {type: array, maxItems: 16, items: {type: string}, description: The texts that a WebSocket would send.}
      responses:
        "200":
          description: The answers come on the stream.
          content: {application/json: {schema: {$ref: "#/components/schemas/Steered"}}}
        default: {$ref: "#/components/responses/Problem"}
  /socket:
    get:
      operationId: openSocket
      summary: Follow values over a WebSocket
      responses:
        "101":
          description: 'Send {"watch": 1, "path": "home"} or {"stop": 1}. The server sends StreamMessage objects.'
        default: {$ref: "#/components/responses/Problem"}
  /first-view:
    get:
      operationId: getFirstView
      summary: Read the entries behind the first screen of the rooms
      security: []
      responses:
        "200":
          description: Rows as in a watch. There are none without a login, or without a node.
          content: {application/json: {schema: {$ref: "#/components/schemas/FirstView"}}}
        default: {$ref: "#/components/responses/Problem"}
  /session:
    get:
      operationId: getSession
      summary: See who is logged in
      security: []
      responses:
        "200":
          description: The session.
          content: {application/json: {schema: {$ref: "#/components/schemas/Session"}}}
        default: {$ref: "#/components/responses/Problem"}
    post:
      operationId: logIn
      summary: Log in and set the cookie
      security: []
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Login"}}}
      responses:
        "200":
          description: Logged in.
          content: {application/json: {schema: {$ref: "#/components/schemas/Session"}}}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: logOut
      summary: Log out
      security: []
      responses:
        "200":
          description: Logged out.
          content: {application/json: {schema: {$ref: "#/components/schemas/Session"}}}
        default: {$ref: "#/components/responses/Problem"}
  /openapi.json:
    get:
      operationId: getDescription
      summary: Read this description
      security: []
      responses:
        "200":
          description: OpenAPI 3.1.
          content: {application/json: {schema: {$ref: "#/components/schemas/Value"}}}
        default: {$ref: "#/components/responses/Problem"}

components:
  securitySchemes:
    cookie: {type: apiKey, in: cookie, name: kvnode}
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer, bearerFormat: "NAME:TOKEN"}
  headers:
    ETag: {description: "The entry's dots, sorted, joined by commas, in quotes.", schema: {type: string}}
  parameters:
    path: {name: path, in: path, required: true, schema: {$ref: "#/components/schemas/Path"}}
    below: {name: path, in: query, description: "Only entries at and below this path.", schema: {type: string}}
    period: {name: period, in: query, description: "Such as 2026-12-24, 2026-W52, 2026-12, 2026, 2026-01-15..2026-02-14 or 7d.", schema: {type: string}}
    zone: {name: zone, in: query, description: "The time zone of the calendar, such as Europe/Berlin. The default is the house's; with start, that of the recording host.", schema: {type: string}}
    pattern: {name: pattern, in: query, description: "Only paths that match, such as home.+.temp.", schema: {type: string}}
    depth: {name: depth, in: query, description: "Only this many levels.", schema: {type: integer, minimum: 0}}
    limit: {name: limit, in: query, description: "The number of rows; 1000 at most.", schema: {type: integer, minimum: 1}}
    ack: {name: ack, in: query, description: "When to answer: memory, disk, peer:N or all.", schema: {type: string, default: disk}}
    author: {name: author, in: query, description: "The name to record with the write.", schema: {type: string}}
    ifMatch: {name: If-Match, in: header, description: Write only if the ETag is still this one., schema: {type: string}}
    ifNoneMatch: {name: If-None-Match, in: header, description: Write only if there is no value., schema: {const: "*"}}
  responses:
    Problem:
      description: An error, as in RFC 9457.
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Unconfirmed:
      description: Written, but not yet confirmed as `ack` asked.
      content: {application/json: {schema: {$ref: "#/components/schemas/Unconfirmed"}}}
  schemas:
    Path: {type: string, examples: [home.attic.temp]}
    Dot: {type: string, description: The name of a change., pattern: "~.+:[0-9]+$"}
    Time: {type: string, format: date-time}
    Value: {description: 'Any JSON. Other types are tagged, as in {"$time": "2026-01-31T12:00:00Z"}.'}
    Catalogue: {type: object, additionalProperties: {type: object}}
    Entry:
      type: object
      required: [path, time, author, node, tick, conflict]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        value: {$ref: "#/components/schemas/Value"}
        time: {$ref: "#/components/schemas/Time"}
        author: {type: string}
        node: {type: string}
        tick: {type: integer}
        conflict: {type: boolean}
        counter: {type: boolean, description: The value is the total of a counter.}
        dot: {$ref: "#/components/schemas/Dot"}
        dots: {type: array, items: {$ref: "#/components/schemas/Dot"}}
        siblings: {type: array, items: {$ref: "#/components/schemas/Version"}}
        lease: {type: [string, "null"]}
        until: {$ref: "#/components/schemas/Time"}
        expired: {type: boolean}
    Version:
      type: object
      required: [dot, time, author, node]
      properties:
        dot: {$ref: "#/components/schemas/Dot"}
        value: {$ref: "#/components/schemas/Value"}
        deleted: {type: boolean}
        cut: {type: boolean}
        time: {$ref: "#/components/schemas/Time"}
        happened: {type: string, description: "When a late report was made. Absent if it was not held up."}
        author: {type: string}
        node: {type: string}
        after: {type: object, additionalProperties: {type: integer}, description: What the writer had seen.}
        replaced_by: {type: [string, "null"]}
    Entries:
      type: object
      required: [rows]
      properties:
        rows: {type: array, items: {$ref: "#/components/schemas/Entry"}}
        next: {type: [string, "null"]}
        warning: {type: string, description: Explains a * in the pattern.}
    Child:
      type: object
      required: [path, is_entry, has_more]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        is_entry: {type: boolean}
        has_more: {type: boolean}
    Children:
      type: object
      required: [rows, more]
      properties:
        rows: {type: array, items: {$ref: "#/components/schemas/Child"}}
        more: {type: boolean}
    Result:
      type: object
      required: [path, outcome]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        outcome: {enum: [pending, done, sent, adjusted, failed, expired, overruled]}
        message: {type: string}
        took: {$ref: "#/components/schemas/Value"}
        retried: {type: boolean, description: "The command has failed, but the agent tries again."}
    Point:
      type: object
      required: [path, quality]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        value: {$ref: "#/components/schemas/Value"}
        time: {type: string}
        happened: {type: string, description: "When a late report was made. Absent if it was not held up."}
        quality: {enum: [fresh, stale, fault, lost, missing, unknown]}
        reason: {type: string}
        since: {type: string}
        remembered: {type: string, description: The end of the outage since which the device has not reported.}
        kind: {type: string}
        unit: {type: string}
        min: {type: number}
        max: {type: number}
        options: {type: array, items: {type: string}}
        agent: {type: string}
        accepts: {enum: [level, action]}
        decision: {type: object, description: "Absent while the rules decide: level (safety, hand or choice), who, since, until and value. A safety hold also has the value that follows it, as afterwards."}
        command:
          description: The last command, as an entry, and its outcome.
          type: object
          required: [path, value, outcome]
          properties:
            path: {$ref: "#/components/schemas/Path"}
            value: {$ref: "#/components/schemas/Value"}
            node: {type: string}
            tick: {type: integer}
            dot: {$ref: "#/components/schemas/Dot"}
            dots: {type: array, items: {$ref: "#/components/schemas/Dot"}}
            time: {type: string}
            author: {type: string}
            until: {type: string}
            expired: {type: boolean}
            outcome: {enum: [pending, done, sent, adjusted, failed, expired, overruled]}
            message: {type: string}
            took: {$ref: "#/components/schemas/Value"}
            retried: {type: boolean, description: "The command has failed, but the agent tries again."}
    Holds:
      type: object
      required: [rows]
      properties:
        rows:
          type: array
          items:
            type: object
            required: [path, level, value, who, until]
            properties:
              path: {$ref: "#/components/schemas/Path"}
              level: {enum: [safety, hand, manual]}
              value: {$ref: "#/components/schemas/Value"}
              who: {type: string}
              until: {type: [string, "null"]}
    Paths:
      type: object
      required: [paths]
      properties:
        paths: {type: array, items: {$ref: "#/components/schemas/Path"}}
    Cause:
      type: object
      properties:
        origin: {type: object, description: "The cause of an output's value: reason, and where they apply value, time, by, user, program and via."}
        command: {type: object, description: "The last command: path, value, time, author and outcome."}
        rule: {type: object, description: "The name of the rule behind the value, and that run."}
        agent: {type: object, description: "The name of the controller behind the value, and its reasons."}
        parts: {type: array, items: {type: object}, description: "The device's other controls that have another cause: each with path and value, and the fields of a cause."}
        members: {type: array, items: {type: string}, description: "The points of a group that no bus has."}
      additionalProperties: true
    Bill:
      type: object
      required: [by, currency, total, rows, meters, tariffs, price_paths, site, sites, problems]
      properties:
        by: {enum: [hour, day, week, month, year]}
        currency: {type: string}
        total: {$ref: "#/components/schemas/BillRow"}
        rows: {type: array, items: {$ref: "#/components/schemas/BillRow"}}
        meters: {type: array, items: {type: object}, description: "Each with path, name, room and role."}
        tariffs: {type: array, items: {type: object}, description: As in web.energy.}
        price_paths: {type: array, items: {type: string}}
        site: {type: [string, "null"]}
        sites: {type: array, items: {type: string}}
        problems: {type: array, items: {type: string}}
    BillRow:
      type: object
      required: [period, start, end, flows, consumers, fee, balance, self_sufficiency]
      properties:
        period: {type: string}
        start: {type: string}
        end: {type: string}
        flows: {type: object, additionalProperties: {$ref: "#/components/schemas/Amount"}, description: "As far as measured: import, feed_in, production, charge, discharge, consumption, metered and unexplained."}
        consumers: {type: object, additionalProperties: {$ref: "#/components/schemas/Amount"}, description: By the path of their meter.}
        fee: {type: number}
        balance: {type: [number, "null"], description: "The cost of import and the fee, less the earnings of feed-in."}
        self_sufficiency: {type: [number, "null"]}
    Amount:
      type: object
      required: [kwh, money, unpriced_kwh, missing_s, is_booked]
      properties:
        kwh: {type: [number, "null"]}
        money: {type: [number, "null"]}
        unpriced_kwh: {type: number, description: The part that money leaves out.}
        missing_s: {type: integer, description: The seconds without a record.}
        is_booked: {type: boolean, description: True if it comes from an energy manager's accounts.}
    Logbook:
      type: object
      required: [rows, more]
      properties:
        more: {type: boolean}
        rows:
          type: array
          items:
            type: object
            required: [time, path, value, sort, by, cause, why, inputs]
            properties:
              time: {$ref: "#/components/schemas/Time"}
              path: {type: string}
              value: {}
              sort: {enum: [changed, asked, busy], description: "asked: an action or a press. busy: the rest of the hour is left out."}
              by: {type: string, description: "A user, a program, kvnode if nobody has asked for it, device for a change there, or empty."}
              cause: {type: string, description: "The kind of cause, as in the reason of an origin."}
              why: {type: string, description: "The rule's reason, if the user may read its state."}
              inputs: {type: array, items: {type: object, required: [of, value], properties: {of: {type: string}, value: {}}}}
    Totals:
      type: object
      required: [rows]
      properties:
        period: {$ref: "#/components/schemas/Bounds"}
        by: {enum: [hour, day, week, month, year]}
        rows:
          type: array
          items:
            type: object
            required: [start, value, unit, covered]
            properties:
              start: {$ref: "#/components/schemas/Time"}
              value: {type: [number, "null"]}
              unit: {type: [string, "null"]}
              end: {$ref: "#/components/schemas/Time"}
              period: {type: string, description: Its local name such as 2026-12.}
              covered: {type: number, description: The share of its time for which the value was known.}
    Uses:
      type: object
      required: [rows]
      properties:
        rows:
          type: array
          items:
            type: object
            required: [entry, mode, pattern]
            properties:
              entry: {$ref: "#/components/schemas/Path"}
              mode: {enum: [reads, writes]}
              pattern: {type: string}
    Log:
      type: object
      required: [rows]
      properties:
        rows: {type: array, items: {type: object, required: [time, level, message]}}
    FirstView:
      type: object
      required: [rows]
      properties:
        rows: {type: array, items: {type: object, required: [path]}}
        devices: {type: array, items: {$ref: "#/components/schemas/StreamRow"}}
    Invitation:
      type: object
      required: [user, login, link, rows]
      properties:
        user: {type: string}
        login: {type: string, description: "The token's label, for kv user remove."}
        link: {type: string}
        rows: {type: array, items: {type: string, pattern: "^[01]+$"}}
        warnings: {type: array, items: {type: string}, description: Those of kv web invite.}
    UserName:
      type: object
      required: [user]
      properties:
        user: {type: string}
        remains: {type: array, items: {type: string}, description: "After a removal, what kv user remove says remains."}
        warnings: {type: array, items: {type: string}, description: "After a change of role, those of kv web invite."}
    Role:
      type: object
      properties:
        role: {enum: [adult, child, guest]}
        entrances: {type: boolean, description: "Whether a child may open outer doors and gates. Without it, that stays as it is, and a new child may not."}
        rooms: {type: array, items: {type: string}, maxItems: 50, description: The rooms of a guest.}
        until: {$ref: "#/components/schemas/Time"}
    Users:
      type: object
      required: [rows]
      properties:
        others: {type: array, items: {type: object, required: [kind, name, allows, remedy, people, last_used]}, description: The ways in that need no user.}
        can_invite: {type: boolean, description: The server was started with --admin-key.}
        phones: {type: [string, "null"], description: "The address of the listener for phones. Absent if the server cannot have one."}
        rows:
          type: array
          items:
            type: object
            required: [user, operator, groups, logins]
            properties:
              kind: {const: user}
              key: {type: boolean}
              host: {type: [string, "null"]}
              used: {type: object, description: "The day of each login's last use, in UTC."}
              rights: {type: array, items: {type: object, required: [to, mode, patterns, except]}}
              cannot: {type: array, items: {type: object, required: [path, what, remedy]}, description: The controls that the user appears to have but cannot use.}
              user: {type: string}
              operator: {type: boolean}
              groups: {type: array, items: {type: string}}
              logins: {type: array, items: {type: string}}
              service: {type: boolean, description: "The user of an agent, a server or an MQTT device, not a person."}
              role: {enum: [adult, child, guest]}
              entrances: {type: boolean, description: Whether a child may open outer doors and gates.}
              rooms: {type: array, items: {type: string}}
              until: {$ref: "#/components/schemas/Time"}
    QrCode:
      type: object
      required: [rows]
      properties:
        rows: {type: array, items: {type: string, pattern: "^[01]+$"}}
    Written:
      type: object
      required: [path, dot]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        dot: {$ref: "#/components/schemas/Dot"}
        unchanged: {type: boolean}
        undo: {$ref: "#/components/schemas/UndoSteps"}
    Write:
      type: object
      required: [path]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        value: {$ref: "#/components/schemas/Value"}
        delete: {const: true}
        raw: {type: boolean, description: As for a single write.}
        expect: {type: array, items: {$ref: "#/components/schemas/Dot"}, description: An empty list expects no value.}
    Batch:
      type: object
      required: [writes]
      properties:
        writes: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/Write"}}
    BatchResult:
      type: object
      required: [written]
      properties:
        written: {type: array, items: {$ref: "#/components/schemas/Written"}}
    Edit:
      type: object
      properties:
        writes: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/Write"}}
        undo: {$ref: "#/components/schemas/UndoSteps"}
        accepted: {type: array, items: {$ref: "#/components/schemas/Path"}, description: The entries that may be affected.}
        dry_run: {type: boolean}
    EditResult:
      type: object
      required: [done, affected]
      properties:
        done: {type: boolean}
        affected: {type: array, items: {type: object, required: [entry, sort, name, loses, gains, stops]}}
        undo: {$ref: "#/components/schemas/UndoSteps"}
    UndoSteps:
      type: array
      description: To undo the edit or the week that has returned them, post them to edits.
      items: {type: object, required: [path, expect]}
    Undo:
      type: object
      properties:
        to: {$ref: "#/components/schemas/Dot"}
    History:
      type: object
      required: [path, reading, policy, keeps, current, past, more]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        reading: {oneOf: [{$ref: "#/components/schemas/Entry"}, {type: "null"}]}
        policy: {type: string}
        keeps: {type: [object, "null"], properties: {versions: {type: [integer, "null"]}, days: {type: [number, "null"]}}}
        current: {type: array, items: {$ref: "#/components/schemas/Version"}}
        past: {type: array, items: {$ref: "#/components/schemas/Version"}}
        more: {type: boolean}
    Bounds:
      type: object
      description: The whole period in seconds since 1970.
      required: [start, end]
      properties:
        start: {type: number}
        end: {type: number}
    Series:
      type: object
      required: [path, start, end, source, times, mean, low, high, gaps, unit, record]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        start: {type: number}
        end: {type: number}
        period: {$ref: "#/components/schemas/Bounds"}
        source: {enum: [history, summary], description: Recorded points or means of intervals.}
        times: {type: array, items: {type: number}, description: Seconds since 1970.}
        mean: {type: array, items: {type: [number, "null"]}, description: A null begins a gap.}
        low: {type: [array, "null"], items: {type: [number, "null"]}}
        high: {type: [array, "null"], items: {type: [number, "null"]}}
        gaps: {type: array, items: {type: array, items: {type: number}}}
        unit: {type: [string, "null"]}
        record: {type: string}
    Status:
      type: object
      required: [node]
      properties:
        node: {type: string}
      additionalProperties: true
    Finding:
      type: object
      required: [severity, area, what, way_out]
      properties:
        severity: {type: string}
        area: {type: string}
        what: {type: string}
        way_out: {type: [string, "null"]}
      additionalProperties: true
    Findings:
      type: object
      required: [findings]
      properties:
        findings: {type: array, items: {$ref: "#/components/schemas/Finding"}}
    Check:
      type: object
      required: [kind, name]
      properties:
        kind: {type: string}
        name: {type: string}
        entries: {type: object, description: Values by path; null removes an entry.}
    Mistake:
      type: object
      required: [path, key, code, message]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        key: {type: [string, "null"]}
        code: {type: string}
        message: {type: string}
    Warnings:
      type: object
      required: [warnings]
      properties:
        warnings: {type: array, items: {type: string}}
    CheckResult:
      type: object
      required: [problems, bindings]
      properties:
        problems: {type: array, items: {$ref: "#/components/schemas/Mistake"}}
        bindings: {type: integer}
    Login:
      type: object
      required: [user, password]
      properties:
        user: {type: string}
        password: {type: string, format: password}
    Rule:
      type: object
      required: [mode, pattern, except]
      properties:
        mode: {enum: [read, write]}
        pattern: {type: string}
        except: {type: array, items: {type: string}}
        everyday: {type: boolean, description: It does not cover the readings and settings of devices.}
        devices: {type: boolean, description: Its pattern also stands for the parts and commands of devices.}
    Session:
      type: object
      required: [login, user]
      properties:
        login: {type: boolean, description: Whether a login is still needed.}
        user: {type: [string, "null"]}
        node: {type: [string, "null"]}
        locale:
          type: [object, "null"]
          description: The household's locale, or null if it has not chosen one. Absent while the node is away.
          properties:
            tag: {type: string, description: Empty if each browser chooses the language.}
            fahrenheit: {type: boolean}
            twelve_hours: {type: boolean}
            degrees: {enum: ["", "°C", "°F"]}
            hours: {enum: ["", 12h, 24h]}
        zone: {type: string, description: "The house's time zone, if it is known."}
        may: {type: array, items: {enum: [read, write]}}
        rules: {type: array, items: {$ref: "#/components/schemas/Rule"}, description: Absent if everything is allowed.}
        role: {enum: [child, guest], description: Absent for an adult. The rooms of a guest are not among the rules.}
    Week:
      type: object
      required: [slots]
      properties:
        slots:
          type: array
          items: {type: object, required: [day, time, value], properties: {day: {type: integer, description: Monday is 0.}, time: {type: string}}}
        away: {type: object, required: [begin, end, value], description: "Its times are local, such as 2027-01-09T16:00."}
    StreamRow:
      type: object
      required: [path]
      properties:
        path: {$ref: "#/components/schemas/Path"}
        value: {$ref: "#/components/schemas/Value"}
        time: {$ref: "#/components/schemas/Time"}
        happened: {type: string, description: "When a late report was made. Absent if it was not held up."}
        author: {type: string}
        node: {type: string}
        dots: {type: array, items: {$ref: "#/components/schemas/Dot"}}
        until: {$ref: "#/components/schemas/Time"}
        deleted: {type: boolean}
        cut: {type: boolean}
        conflict: {type: boolean}
        expired: {type: boolean}
        quality: {type: string, enum: [fresh, stale, fault, lost, missing, unknown]}
        reason: {type: string}
        since: {$ref: "#/components/schemas/Time"}
        remembered: {$ref: "#/components/schemas/Time"}
        point: {type: object, description: "The meaning of the value, and its place in its device."}
        timer: {$ref: "#/components/schemas/Time"}
        explanation: {type: object, required: [detail, page, subject], description: An error in words for people.}
        follows: {$ref: "#/components/schemas/Path"}
        week: {$ref: "#/components/schemas/Week"}
        type: {type: string, description: "This and the fields up to parts are those of a device."}
        name: {type: string}
        room: {type: [string, "null"]}
        main: {type: [string, "null"]}
        entrance: {type: boolean}
        icon: {type: string, description: The name of a Lucide icon.}
        sample: {type: boolean, description: It is one of the two values of kv init and has not been changed.}
        hidden: {type: boolean, description: Its owner wants no tile for it.}
        members: {type: array, items: {$ref: "#/components/schemas/Path"}}
        whole: {type: [string, "null"]}
        setpoints: {type: object, description: "For a thermostat that heats and cools: the names of the parts that count in each mode, and in any other."}
        parts: {type: array, items: {type: object, required: [path, name, label, role, point]}}
        status: {type: object, description: "For an agent's status: its plain fields, with the state as of now."}
    Steered:
      type: object
      required: [taken]
      properties:
        taken: {type: integer, description: The number of messages.}
    StreamMessage:
      type: object
      properties:
        watch: {type: integer}
        rows: {type: array, items: {$ref: "#/components/schemas/StreamRow"}}
        uptodate: {type: boolean}
        warning: {type: string, description: Explains a * in the pattern.}
        gap: {type: string}
        pong: {type: boolean}
        problem: {$ref: "#/components/schemas/Problem"}
        node: {type: [string, "null"]}
        time: {$ref: "#/components/schemas/Time"}
    Unconfirmed:
      type: object
      required: [code, detail, dots, missing]
      properties:
        code: {type: string}
        detail: {type: string}
        dots: {type: array, items: {$ref: "#/components/schemas/Dot"}}
        missing: {type: array, items: {type: string}}
        outcome: {type: string}
    Problem:
      type: object
      required: [type, title, status, detail, code]
      properties:
        time: {$ref: "#/components/schemas/Time"}
        type: {type: string}
        title: {type: string}
        status: {type: integer}
        detail: {type: string}
        code: {type: string}
        dots: {type: array, items: {$ref: "#/components/schemas/Dot"}}
        path: {$ref: "#/components/schemas/Path"}
        message: {type: string}
        took: {$ref: "#/components/schemas/Value"}
        retried: {type: boolean, description: "The command has failed, but the agent tries again."}
        outcome: {type: string}
        missing: {type: array, items: {type: string}}
