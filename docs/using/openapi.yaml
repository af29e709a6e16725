openapi: 3.1.0
info:
  title: Skein over HTTP
  version: '1'
  description: >-
    The keys and the administration of a Skein cluster, served by skein-gateway. Keys and values are text, or base64 with `encoding=base64`.
    Each failure has a JSON body with the reason, and each response an `X-Request-Id`.
servers:
  - url: http://127.0.0.1:8081
tags:
  - { name: keys, description: One key at a time }
  - { name: bulk, description: Many keys at a time }
  - { name: state, description: The gateway and its node }
  - { name: watch, description: Changes of keys as they happen }
  - { name: admin, description: 'The cluster, with the permissions of the commands behind each request' }
  - { name: console, description: What else the console uses }
security:
  - {}
  - basic: []
  - bearer: []
paths:
  /api/set:
    post:
      operationId: set
      tags: [keys]
      summary: Stores a value
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Pair' }
            example: { key: greeting, value: hello, ttl: 60 }
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Success' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
        '507': { $ref: '#/components/responses/Full' }
  /api/get:
    get:
      operationId: get
      tags: [keys]
      summary: Reads a value
      parameters:
        - { $ref: '#/components/parameters/Key' }
        - { $ref: '#/components/parameters/Encoding' }
        - { $ref: '#/components/parameters/Consistency' }
      responses:
        '200':
          description: The value, or that there is none
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Found' }
              example: { found: true, value: hello }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '409': { $ref: '#/components/responses/OtherType' }
        '422': { $ref: '#/components/responses/NotText' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/delete:
    delete:
      operationId: delete
      tags: [keys]
      summary: Deletes a key of any type
      parameters:
        - { $ref: '#/components/parameters/Key' }
        - { $ref: '#/components/parameters/Encoding' }
      responses:
        '200':
          description: There is no such key now
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Success' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
  /api/list:
    get:
      operationId: list
      tags: [keys]
      summary: Lists pairs
      description: >-
        Pairs are returned in key order. With `ordered-index no`, they are returned in any order, and a pair may appear twice.
        A page may contain fewer than `limit` pairs, or even none, although more follow. Repeat the request with the `cursor`
        until the response has no cursor.
      parameters:
        - { $ref: '#/components/parameters/Prefix' }
        - { $ref: '#/components/parameters/Limit' }
        - { $ref: '#/components/parameters/Cursor' }
        - { $ref: '#/components/parameters/Encoding' }
      responses:
        '200':
          description: Some pairs
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Page' }
              example: { pairs: [{ key: greeting, value: hello }], cursor: k7035 }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '422': { $ref: '#/components/responses/NotText' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/batch:
    post:
      operationId: batch
      tags: [bulk]
      summary: Executes up to 1000 operations
      description: >-
        If one is malformed, none is executed. Otherwise each has a result of its own. They are not a transaction: others
        may see some of them before the rest. A reply holds 8 MB of values, or one longer value; a `get` beyond that has
        status 413.
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Batch' }
            example: { operations: [{ op: set, key: a, value: '1' }, { op: get, key: a }, { op: delete, key: b }] }
      responses:
        '200':
          description: All succeeded
          content:
            application/json:
              schema: { $ref: '#/components/schemas/BatchReply' }
              example: { succeeded: 3, failed: 0, results: [{ status: 200 }, { status: 200, found: true, value: '1' }, { status: 200, found: false }] }
        '207':
          description: Some succeeded
          content:
            application/json:
              schema: { $ref: '#/components/schemas/BatchReply' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '409': { $ref: '#/components/responses/OtherType' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '422': { $ref: '#/components/responses/NotText' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
        '507': { $ref: '#/components/responses/Full' }
  /api/import:
    post:
      operationId: import
      tags: [bulk]
      summary: Stores a stream of pairs
      description: >-
        The body may have any size, each line at most that of a body elsewhere. The upload ends early if the cluster can
        store nothing, or after a thousand failures; `next_line` then says where to go on.
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
      requestBody:
        required: true
        description: The elements of the array as JSON, each in a line of its own
        content:
          application/x-ndjson:
            schema:
              type: array
              minItems: 1
              items: { $ref: '#/components/schemas/Pair' }
            example: |
              {"key":"a","value":"1"}
              {"key":"b","value":"2","ttl":60}
      responses:
        '200':
          description: All lines are stored
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ImportReply' }
              example: { succeeded: 2, failed: 0, failures: [] }
        '207':
          description: Some lines are stored
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ImportReply' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
        '507': { $ref: '#/components/responses/Full' }
  /api/export:
    get:
      operationId: export
      tags: [bulk]
      summary: Reads all pairs as a stream
      description: >-
        `/api/import` takes the response. If it cannot be completed, the connection ends without the last chunk.
      parameters:
        - { $ref: '#/components/parameters/Prefix' }
        - { $ref: '#/components/parameters/Encoding' }
      responses:
        '200':
          description: >-
            The elements of the array as JSON, each in a line of its own. Pairs that are not text are in base64 and say so.
            A key that expires has its remaining seconds in `ttl`.
          content:
            application/x-ndjson:
              schema:
                type: array
                items: { $ref: '#/components/schemas/Pair' }
              example: |
                {"key":"a","value":"1"}
                {"encoding":"base64","key":"Yg==","value":"/w=="}
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/stats:
    get:
      operationId: stats
      tags: [state]
      summary: The state of the node's replicas
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Stats' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /store:
    put:
      operationId: storePut
      tags: [keys]
      summary: Stores a value
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Pair' }
            example: { key: greeting, value: hello }
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Status' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
        '507': { $ref: '#/components/responses/Full' }
  /store/{key}:
    parameters:
      - { $ref: '#/components/parameters/PathKey' }
    get:
      operationId: storeGet
      tags: [keys]
      summary: Reads a value
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
        - { $ref: '#/components/parameters/Consistency' }
      responses:
        '200':
          description: The value
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Value' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NoSuchKey' }
        '409': { $ref: '#/components/responses/OtherType' }
        '422': { $ref: '#/components/responses/NotText' }
        '503': { $ref: '#/components/responses/Unavailable' }
    delete:
      operationId: storeDelete
      tags: [keys]
      summary: Deletes a key of any type
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Status' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NoSuchKey' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
  /get/{key}:
    parameters:
      - { $ref: '#/components/parameters/PathKey' }
    get:
      operationId: plainGet
      tags: [keys]
      summary: Reads a value
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
        - { $ref: '#/components/parameters/Consistency' }
      responses:
        '200':
          description: The value
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Text' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NoSuchKey' }
        '409': { $ref: '#/components/responses/OtherType' }
        '422': { $ref: '#/components/responses/NotText' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /set/{key}:
    parameters:
      - { $ref: '#/components/parameters/PathKey' }
    put:
      operationId: plainPut
      tags: [keys]
      summary: Stores a value
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Text' }
            example: hello
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Success' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
        '507': { $ref: '#/components/responses/Full' }
    post:
      operationId: plainPost
      tags: [keys]
      summary: Stores a value
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Text' }
            example: hello
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Success' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
        '507': { $ref: '#/components/responses/Full' }
  /livez:
    get:
      operationId: livez
      tags: [state]
      summary: Whether the gateway runs
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Status' }
        '403': { $ref: '#/components/responses/Forbidden' }
  /metrics:
    get:
      operationId: metrics
      tags: [state]
      summary: The node's metrics for Prometheus
      responses:
        '200':
          description: Metrics in the text format; `redis_up 0` if the node does not reply
          content:
            text/plain:
              schema: { type: string }
        '403': { $ref: '#/components/responses/Forbidden' }
  /readyz:
    get:
      operationId: readyz
      tags: [state]
      summary: Whether the node has loaded, belongs to the cluster and can route
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Status' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /health:
    get:
      operationId: health
      tags: [state]
      summary: Whether all groups of the cluster serve, as the node sees it
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Status' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/watch:
    get:
      operationId: watch
      tags: [watch]
      summary: Streams the changes of the keys with a prefix
      description: >-
        Server-sent events: `ready`, `change`, `flush`, `gap` and `error`. docs/using/watching.md describes them.
      parameters:
        - { name: prefix, in: query, description: Up to 1024 bytes, schema: { type: string, default: '' } }
        - { name: after, in: query, description: The id of the last event that was handled, schema: { type: string } }
        - { name: Last-Event-ID, in: header, description: The same; it takes precedence, schema: { type: string } }
        - { name: timeout, in: query, description: Seconds after which the stream ends, schema: { type: integer, minimum: 0, maximum: 86400 } }
      responses:
        '200':
          description: The events
          content:
            text/event-stream: {}
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/status:
    get:
      operationId: status
      tags: [admin]
      summary: Tells whether the data is safe, like `skein status -o json`
      description: >-
        It needs no majority. A node that the gateway's node cannot reach counts as down.
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ClusterStatus' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/nodes:
    get:
      operationId: nodes
      tags: [admin]
      summary: Lists the nodes
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Nodes' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
    post:
      operationId: addNode
      tags: [admin]
      summary: Adds a node that waits with `join yes`
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/NewNode' }
            example: { address: '127.0.0.1:1' }
      responses:
        '202': { $ref: '#/components/responses/Begun' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '409': { $ref: '#/components/responses/Refused' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/nodes/{node}:
    delete:
      operationId: removeNode
      tags: [admin]
      summary: Removes a node for good, dead or alive
      parameters:
        - { $ref: '#/components/parameters/Node' }
      responses:
        '202': { $ref: '#/components/responses/Begun' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Refused' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/nodes/{node}/drain:
    post:
      operationId: drain
      tags: [admin]
      summary: Moves all groups off a node
      parameters:
        - { $ref: '#/components/parameters/Node' }
      responses:
        '202': { $ref: '#/components/responses/Begun' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Refused' }
        '503': { $ref: '#/components/responses/Unavailable' }
    delete:
      operationId: undrain
      tags: [admin]
      summary: Lets a drained node hold groups again
      parameters:
        - { $ref: '#/components/parameters/Node' }
      responses:
        '202': { $ref: '#/components/responses/Begun' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Refused' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/groups:
    get:
      operationId: groups
      tags: [admin]
      summary: Lists the groups with keys
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Groups' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/groups/{group}/split:
    post:
      operationId: split
      tags: [admin]
      summary: Gives the upper slots of a group to a new one
      parameters:
        - { $ref: '#/components/parameters/Group' }
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Split' }
            example: { at: 8192 }
      responses:
        '202': { $ref: '#/components/responses/Begun' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Refused' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/groups/{group}/merge:
    post:
      operationId: merge
      tags: [admin]
      summary: Replaces a group and its neighbor by a new one
      parameters:
        - { $ref: '#/components/parameters/Group' }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Merge' }
            example: { with: 2 }
      responses:
        '202': { $ref: '#/components/responses/Begun' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Refused' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/groups/{group}/transfer:
    post:
      operationId: transfer
      tags: [admin]
      summary: Lets a node lead a group
      parameters:
        - { $ref: '#/components/parameters/Group' }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Transfer' }
            example: { node: n1 }
      responses:
        '202': { $ref: '#/components/responses/Begun' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Refused' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/balance:
    get:
      operationId: balance
      tags: [admin]
      summary: Lists the moves in progress and those that will follow
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Balance' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/settings:
    get:
      operationId: settings
      tags: [admin]
      summary: Shows directives, with the value on each node
      parameters:
        - { name: pattern, in: query, description: A glob pattern, schema: { type: string, default: '*' } }
        - { name: describe, in: query, description: '1 adds what skein.conf says, in its order', schema: { type: integer, minimum: 0, maximum: 1, default: 0 } }
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Settings' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '409': { $ref: '#/components/responses/Refused' }
        '503': { $ref: '#/components/responses/Unavailable' }
    patch:
      operationId: changeSettings
      tags: [admin]
      summary: Changes directives on all nodes, or on one
      description: >-
        An invalid value changes nothing. The cluster stores a change for all nodes. A change for one node lasts until that node
        restarts.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/SettingsChange' }
            example: { settings: { slowlog-max-len: '200' } }
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/SettingsResult' }
        '207':
          description: Done on some nodes only; the results name the others
          content:
            application/json:
              schema: { $ref: '#/components/schemas/SettingsResult' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '409': { $ref: '#/components/responses/Refused' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/slowlog:
    get:
      operationId: slowCommands
      tags: [admin]
      summary: Lists the latest slow commands of all nodes
      parameters:
        - { name: count, in: query, schema: { type: integer, minimum: 1, maximum: 128, default: 20 } }
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/SlowCommands' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/events:
    get:
      operationId: events
      tags: [admin]
      summary: Lists the recent events of all nodes, oldest first
      parameters:
        - name: seconds
          in: query
          description: How far to look back; by default as far as the nodes remember
          schema: { type: integer, minimum: 1, maximum: 1000000000 }
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Events' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/metrics:
    get:
      operationId: load
      tags: [admin]
      summary: Shows the load of the last seconds, up to a day
      parameters:
        - { name: seconds, in: query, schema: { type: integer, minimum: 1, maximum: 86400, default: 60 } }
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Load' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/hot-keys:
    get:
      operationId: hotKeys
      tags: [admin]
      summary: Lists the most used keys that the caller may read
      description: >-
        Nodes sample keys for a minute after each request, so the first report is empty.
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/HotKeys' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/largest-keys:
    get:
      operationId: largestKeys
      tags: [admin]
      summary: Lists the largest keys of one page of database 0
      parameters:
        - { name: cursor, in: query, description: From the page before, schema: { type: string, pattern: '^[0-9]+$', default: '0' } }
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LargestKeys' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '409': { $ref: '#/components/responses/Refused' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/backups:
    get:
      operationId: backups
      tags: [admin]
      summary: Lists the backups in the node's `backup-dir`
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Backups' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '409': { $ref: '#/components/responses/Refused' }
        '502': { $ref: '#/components/responses/ToolFailed' }
        '503': { $ref: '#/components/responses/Unavailable' }
    post:
      operationId: backUp
      tags: [admin]
      summary: Takes a backup into that directory
      requestBody:
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/NewBackup' }
            example: { keep: 7 }
      responses:
        '202': { $ref: '#/components/responses/Begun' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '409': { $ref: '#/components/responses/Refused' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/operations:
    get:
      operationId: operations
      tags: [admin]
      summary: Lists the changes that the caller has begun at this gateway, newest first
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Operations' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/admin/operations/{id}:
    get:
      operationId: operation
      tags: [admin]
      summary: Shows the progress of one change
      parameters:
        - { name: id, in: path, required: true, schema: { type: string, pattern: '^[0-9a-f]{16}$' } }
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Operation' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NotFound' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/session:
    get:
      operationId: session
      tags: [console]
      summary: Tells who the caller is
      responses:
        '200':
          description: The report
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Session' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
    post:
      operationId: logIn
      tags: [console]
      summary: Returns a token that stands for a login at this gateway, for 12 hours
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Login' }
            example: { user: default, password: secret }
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Session' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '503': { $ref: '#/components/responses/Unavailable' }
    delete:
      operationId: logOut
      tags: [console]
      summary: Ends the token in `Authorization`
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Success' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /api/commands:
    post:
      operationId: commands
      tags: [console]
      summary: Runs commands in a pipeline, on a connection of their own
      description: >-
        Nothing is retried. The replies may take 8 MB together, and each 6 seconds.
      parameters:
        - { $ref: '#/components/parameters/Encoding' }
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Commands' }
            example: { commands: [[SET, a, b], [GET, a]] }
      responses:
        '200':
          description: Done
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Replies' }
        '400': { $ref: '#/components/responses/Malformed' }
        '401': { $ref: '#/components/responses/Unauthorized' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '422': { $ref: '#/components/responses/Streaming' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/Unknown' }
components:
  securitySchemes:
    basic:
      type: http
      scheme: basic
      description: Passed on to the nodes
    bearer:
      type: http
      scheme: bearer
      description: A JSON Web Token, if the nodes accept them, a token from `POST /api/session`, or the password of the default user
  parameters:
    Node:
      name: node
      in: path
      required: true
      description: Its name, number or id
      schema: { type: string, minLength: 1 }
      example: n1
    Group:
      name: group
      in: path
      required: true
      description: Its number; 0 is the system group
      schema: { type: integer, minimum: 0, maximum: 4294967295 }
      example: 1
    Consistency:
      name: consistency
      in: query
      description: >-
        `eventual`, or a bound such as `500ms`, lets the replica on the gateway's node serve the read although it may lack
        recent writes, the caller's own included
      schema: { type: string, pattern: '^(linearizable|eventual|[1-9][0-9]{0,6}ms)$', default: linearizable }
    Encoding:
      name: encoding
      in: query
      description: How keys and values are written in the request and in the response
      schema: { type: string, enum: [text, base64], default: text }
    Key:
      name: key
      in: query
      required: true
      schema: { type: string }
      example: greeting
    PathKey:
      name: key
      in: path
      required: true
      description: Text, whatever `encoding` says; it may contain slashes
      schema: { type: string, minLength: 1 }
      example: greeting
    Prefix:
      name: prefix
      in: query
      description: What the keys begin with; text, whatever `encoding` says
      schema: { type: string, default: '' }
    Limit:
      name: limit
      in: query
      schema: { type: integer, minimum: 1, maximum: 1000, default: 100 }
    Cursor:
      name: cursor
      in: query
      description: From the previous response
      schema: { type: string, pattern: '^[0-9]{1,19}$', default: '0' }
  responses:
    Malformed:
      description: The request is wrong; nothing was changed
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: 'the query has no "key"' }
    Unauthorized:
      description: The nodes want a password, or another one
      headers:
        WWW-Authenticate: { schema: { type: string } }
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: WRONGPASS invalid username-password pair or user is disabled. }
    Forbidden:
      description: The caller may not do that, is a web page, or is on another machine while protected-mode is on
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: requests of web pages are refused }
    Begun:
      description: The cluster has accepted the change, and carries it out by itself
      headers:
        Location: { description: Where its progress is, schema: { type: string } }
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Operation' }
    NotFound:
      description: There is no such node, group or operation
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: there is no node n9 }
    Refused:
      description: The cluster refuses it; nothing was changed
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: a backup is running }
    Streaming:
      description: A command blocks, or does not have exactly one reply
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: 'MONITOR needs a connection that lasts: use redis-cli' }
    ToolFailed:
      description: The program `skein` has failed
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: cannot read the directory }
    NoSuchKey:
      description: There is no such key
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: Key not found }
    OtherType:
      description: The key holds another type, such as a list
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: WRONGTYPE Operation against a key holding the wrong kind of value }
    TooLarge:
      description: The body or a line is too large
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: the body is too large }
    NotText:
      description: The value is not text
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: 'the value is not text: ask with ?encoding=base64' }
    Unavailable:
      description: Not executed, because no leader was reached
      headers:
        Retry-After: { schema: { type: integer } }
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: 'not executed: no node was reached in time' }
    Unknown:
      description: Executed once or not at all; the reply is lost
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: 'executed once or not at all: the connection was closed' }
    Full:
      description: The cluster has no space
      content:
        application/json:
          schema: { $ref: '#/components/schemas/Error' }
          example: { error: "OOM command not allowed when used memory > 'maxmemory'." }
  schemas:
    Text: { type: string }
    Success:
      type: object
      required: [success]
      properties:
        success: { const: true }
    Status:
      type: object
      required: [status]
      properties:
        status: { enum: [ok, degraded, success] }
        reason: { type: string, description: 'If degraded, with commas: the reasons of SKEIN.HEALTH, such as groups-degraded' }
    Error:
      type: object
      required: [error]
      properties:
        error: { type: string, description: The reason }
    Ttl:
      type: [number, 'null']
      description: Seconds after which the key is deleted
      minimum: 0.001
      exclusiveMaximum: 10000000000
    Pair:
      type: object
      required: [key, value]
      properties:
        key: { type: string }
        value: { type: string }
        ttl: { $ref: '#/components/schemas/Ttl' }
        encoding:
          type: [string, 'null']
          enum: [text, base64, null]
          description: How this pair is written, if not as the query says
    Value:
      type: object
      required: [value]
      properties:
        value: { type: string }
    Found:
      type: object
      required: [found, value]
      properties:
        found: { type: boolean }
        value: { type: [string, 'null'] }
    Page:
      type: object
      required: [pairs]
      properties:
        pairs:
          type: array
          items:
            type: object
            required: [key, value]
            properties:
              key: { type: string }
              value: { type: string }
        cursor: { type: string, description: For the next page; absent on the last one }
    Batch:
      type: object
      required: [operations]
      properties:
        operations:
          type: array
          maxItems: 1000
          items:
            oneOf:
              - type: object
                required: [op, key, value]
                properties:
                  op: { const: set }
                  key: { type: string }
                  value: { type: string }
                  ttl: { $ref: '#/components/schemas/Ttl' }
              - type: object
                required: [op, key]
                properties:
                  op: { enum: [get, delete] }
                  key: { type: string }
    BatchReply:
      type: object
      required: [succeeded, failed, results]
      properties:
        succeeded: { type: integer }
        failed: { type: integer }
        error: { type: string, description: Why the first failed one did }
        results:
          type: array
          description: In the order of the operations
          items:
            type: object
            required: [status]
            properties:
              status: { type: integer, description: What the operation would have as a request }
              found: { type: boolean, description: Whether there was such a key; absent for `set` }
              value: { type: string }
              error: { type: string }
    ImportReply:
      type: object
      required: [succeeded, failed, failures]
      properties:
        succeeded: { type: integer }
        failed: { type: integer }
        error: { type: string, description: Why the first failed line did }
        failures:
          type: array
          items:
            type: object
            required: [line, status, error]
            properties:
              line: { type: integer, description: Counted from 1 }
              status: { type: integer }
              error: { type: string }
        next_line: { type: integer, description: 'The first line that was not tried, if the upload ended early' }
    Stats:
      type: object
      required: [node, state, leader, term, commit_index, groups]
      properties:
        node: { type: string }
        state: { type: string }
        leader: { type: string }
        term: { type: integer }
        commit_index: { type: integer }
        groups:
          type: array
          items:
            type: object
            required: [group, role, leader, term, commit_index, applied_index, lag]
            properties:
              group: { type: integer }
              role: { type: string }
              leader: { type: string }
              term: { type: integer }
              commit_index: { type: integer }
              applied_index: { type: integer }
              lag: { type: integer }
    Missing: { type: array, items: { type: string }, description: The nodes that did not reply }
    ClusterStatus:
      type: object
      required: [verdict, summary, safe_to_stop_a_node, advice, nodes, group_count, groups_needing_attention, groups, copysets,
        nodes_until_copyset, growth, policy, regions]
      properties:
        verdict: { enum: [healthy, degraded, unavailable] }
        summary: { type: string }
        safe_to_stop_a_node: { type: boolean }
        advice: { type: string }
        writes_refused: { type: array, items: { enum: [import-mode, memory-full, disk-full, busy-script, client-pause, no-clock] } }
        remedies: { type: array, items: { type: string } }
        relaxed_syncs: { enum: [everysec, 'no', null], description: 'The value of appendfsync, if a power failure can lose acknowledged writes' }
        nodes: { type: array, items: { $ref: '#/components/schemas/NodeStatus' } }
        group_count: { type: integer }
        majority_hosts: { type: array, items: { type: string }, description: The labels or addresses of machines that hold the majority of a group }
        copysets: { type: array, items: { type: array, items: { type: string } }, description: The names of the nodes of each }
        nodes_until_copyset: { type: [integer, 'null'], description: 'How many more nodes add write throughput; null while a witness holds groups' }
        growth: { type: string, description: The same in words }
        spread:
          type: object
          required: [nodes_without_data, reason, until_bytes, cross_group_percent, keys, notes]
          properties:
            nodes_without_data: { type: array, items: { type: string } }
            reason: { enum: [fits, leftover, keys-used-together, hot-keys, auto-split-off, pending, indivisible, null], description: Why they have none }
            until_bytes: { type: [integer, 'null'], description: The size of the data at which it spreads at the latest }
            cross_group_percent: { type: [integer, 'null'], description: 'Of the commands in the last ten seconds; null with one group, or without commands' }
            keys: { type: [string, 'null'], description: Two keys that were used together }
            notes: { type: array, items: { type: string }, description: The same in words }
        groups_needing_attention: { type: array, items: { $ref: '#/components/schemas/GroupStatus' } }
        groups: { type: array, items: { $ref: '#/components/schemas/GroupStatus' } }
        tenants: { type: array, items: { $ref: '#/components/schemas/Tenant' }, description: Only if there are etcd tenants }
        archive: { $ref: '#/components/schemas/Archive' }
        standby: { $ref: '#/components/schemas/Standby' }
        search: { $ref: '#/components/schemas/Search' }
        policy: { $ref: '#/components/schemas/Policy' }
        regions: { type: array, items: { $ref: '#/components/schemas/Region' } }
    Policy:
      type: [object, 'null']
      description: The placement policy. Null if no node has a region and no policy is set.
      required: [survive, leader_regions, read_regions, read_replicas, overrides, unmet]
      properties:
        survive: { enum: [zone, region] }
        leader_regions: { type: array, items: { type: string } }
        read_regions: { type: array, items: { type: string } }
        read_replicas: { type: integer, description: 'Of each group, in each read region if there are any' }
        overrides: { type: string, description: The value of placement-overrides }
        unmet: { type: [string, 'null'], description: Why the replicas are not where the policy wants them }
    Region:
      type: object
      description: The counts leave out the system group.
      required: [name, nodes, nodes_up, voters, read_replicas, leads, survivable, reason, at_risk, round_trips_usec]
      properties:
        name: { type: string }
        nodes: { type: array, items: { type: string } }
        nodes_up: { type: integer }
        voters: { type: integer }
        read_replicas: { type: integer }
        leads: { type: integer }
        survivable: { type: boolean, description: Whether all groups would survive its loss now }
        reason: { type: [string, 'null'], description: Why not }
        at_risk: { type: boolean, description: Whether its loss would stop a group under survive region }
        round_trips_usec: { type: object, additionalProperties: { type: integer }, description: To each other region that it reaches }
    Search:
      type: [object, 'null']
      description: The secondary indexes. Null if there are none.
      required: [indexes, bytes_max, building, warning]
      properties:
        indexes: { type: integer }
        bytes_max: { type: integer, description: Their memory on the node that has the most }
        building: { type: array, items: { type: string }, description: The nodes that are building one }
        warning: { type: [string, 'null'] }
    Standby:
      type: [object, 'null']
      description: Null without standby-of.
      required: [url, state, node, lag_ms, warning]
      properties:
        url: { type: string }
        state: { type: string, enum: [loading, following, promoting, superseded] }
        node: { type: [string, 'null'], description: The node that hosts the follower }
        lag_ms: { type: integer, description: The time since the standby last confirmed that it has all of the archive }
        warning: { type: [string, 'null'] }
    Archive:
      type: [object, 'null']
      description: Null without archive-url. Times are seconds since 1970.
      required: [url, node, lag_ms, lagging, error, warning, gaps, last_cut_time, last_base_time, last_verified_time]
      properties:
        url: { type: string }
        node: { type: [string, 'null'], description: The node that hosts the archiver }
        lag_ms: { type: integer, description: The age of the oldest write that cannot be restored; 0 if there is none }
        lagging: { type: boolean }
        error: { type: [string, 'null'] }
        warning: { type: [string, 'null'] }
        notice: { type: [string, 'null'], description: 'Damage to earlier times, or a shorter retention that is pending' }
        gaps: { type: integer }
        last_cut_time: { type: [integer, 'null'] }
        last_base_time: { type: [integer, 'null'] }
        last_verified_time: { type: [integer, 'null'] }
    Tenant:
      type: object
      description: As its most current replica has it. Numbers are null if no node that replied has its data
      required: [name, group, endpoints, watchers, nospace, revision, keys, bytes, quota, leases]
      properties:
        name: { type: string }
        group: { type: integer }
        endpoints: { type: array, items: { type: string }, description: 'host:port of the nodes that replied' }
        watchers: { type: integer, description: The sum over those nodes }
        nospace: { type: boolean, description: Whether it refuses puts because it has exceeded its quota }
        revision: { type: [integer, 'null'] }
        keys: { type: [integer, 'null'] }
        bytes: { type: [integer, 'null'], description: With its history }
        quota: { type: [integer, 'null'], description: Bytes }
        leases: { type: [integer, 'null'] }
    NodeStatus:
      type: object
      required: [name, number, address, state, host_label, zone, flags, relayed_to, old_settings, file_differs, replicas,
        leads, http_port, copyset, storage, region, read_replicas]
      properties:
        name: { type: string }
        number: { type: integer }
        address: { type: string }
        state: { type: string, description: 'up, loading, stopping, disk-low, disk-full, disk-slow, disk-stalled, files-deleted, snapshot-overdue, outside, unreachable or down' }
        host_label: { type: string }
        zone: { type: string }
        region: { type: string, description: Empty if it has none }
        read_replicas: { type: integer }
        flags: { type: array, items: { type: string } }
        relayed_to: { type: array, items: { type: string } }
        old_settings: { type: boolean }
        file_differs: { type: array, items: { type: string } }
        replicas: { type: integer }
        leads: { type: [integer, 'null'] }
        http_port: { type: [integer, 'null'] }
        copyset: { type: [integer, 'null'], description: From 1 }
        data_bytes: { type: integer }
        commands_per_second: { type: [integer, 'null'], description: 'From its own clients, over ten seconds; 0 while all nodes hold the only group' }
        busy_percent: { type: [integer, 'null'], description: 'Of its event loop, over ten seconds; 0 while all nodes hold the only group' }
        storage:
          type: [object, 'null']
          description: Tiering since the node's start; null with storage-engine memory
          required: [engine, status, cold_bytes, hits, misses, load_p99]
          properties:
            engine: { type: string }
            status: { enum: [ok, full, max-size, nothing-to-spill], description: 'Why no values can move to disk, if none can' }
            cold_bytes: { type: integer }
            hits: { type: integer, description: 'Uses of keys whose value was in memory' }
            misses: { type: integer }
            load_p99: { type: integer, description: Microseconds }
    GroupStatus:
      type: object
      required: [number, slots, verdict, leader, in_sync, wanted, problems, notice, new, bytes, rate, replicas]
      properties:
        number: { type: integer }
        slots: { type: string, description: 'first-last; empty for the system group' }
        verdict: { enum: [healthy, degraded, unavailable] }
        leader: { type: [string, 'null'] }
        in_sync: { type: integer }
        wanted: { type: integer }
        problems: { type: array, items: { type: string } }
        notice: { type: [string, 'null'] }
        new: { type: boolean }
        bytes: { type: integer }
        rate: { type: integer, description: 'Accesses per second' }
        replicas: { type: array, items: { $ref: '#/components/schemas/Replica' } }
    Replica:
      type: object
      required: [node, role, lag, problem]
      properties:
        node: { type: string }
        role: { enum: [leader, follower, reader, arriving, leaving] }
        lag: { type: [integer, 'null'], description: 'Log entries' }
        problem: { type: [string, 'null'] }
    Nodes:
      type: object
      required: [nodes, lags_known]
      properties:
        nodes: { type: array, items: { $ref: '#/components/schemas/Node' } }
        lags_known: { type: boolean }
    Node:
      type: object
      required: [name, number, id, host, port, cluster_port, state, witness, link, votes, groups, leads, lag, obstacle, region, read_replicas]
      properties:
        name: { type: string }
        number: { type: integer }
        id: { type: string }
        host: { type: string }
        port: { type: integer }
        cluster_port: { type: integer }
        state: { type: string }
        witness: { type: boolean }
        link: { enum: [myself, up, down] }
        region: { type: string, description: Empty if it has none }
        read_replicas: { type: integer }
        votes: { type: integer }
        groups: { type: integer }
        leads: { type: array, items: { type: integer } }
        lag: { type: [integer, 'null'] }
        obstacle: { type: [string, 'null'] }
    NewNode:
      type: object
      required: [address]
      additionalProperties: false
      properties:
        address: { type: string, description: 'HOST:PORT for clients' }
        cluster_port: { type: integer, minimum: 1, maximum: 65535, description: 10000 higher by default }
    Groups:
      type: object
      required: [groups]
      properties:
        groups: { type: array, items: { $ref: '#/components/schemas/Group' } }
    Group:
      type: object
      required: [number, first_slot, last_slot, state, health, leader, nodes, down, readers, leader_region, bytes, rate]
      properties:
        number: { type: integer }
        first_slot: { type: integer }
        last_slot: { type: integer }
        state: { enum: [settled, moving, splitting, merging, new] }
        health: { type: string }
        leader: { type: [string, 'null'] }
        nodes: { type: array, items: { type: string } }
        down: { type: array, items: { type: string } }
        readers: { type: array, items: { type: string }, description: The nodes with read replicas }
        leader_region: { type: string }
        bytes: { type: integer }
        rate: { type: integer }
    Split:
      type: object
      additionalProperties: false
      properties:
        at: { type: integer, description: 'The first slot of the new group, a multiple of 128; the middle by default' }
    Merge:
      type: object
      required: [with]
      additionalProperties: false
      properties:
        with: { type: integer, description: The number of a group with adjacent slots }
    Transfer:
      type: object
      required: [node]
      additionalProperties: false
      properties:
        node: { type: string }
    Balance:
      type: object
      required: [health, steps]
      properties:
        health: { enum: [healthy, degraded, unavailable] }
        steps: { type: array, items: { $ref: '#/components/schemas/Step' } }
    Step:
      type: object
      required: [group, what, from, to, bytes, rate, reason, keys, remedy]
      properties:
        group: { type: integer }
        what: { enum: [replica, leader, split, merge, notice] }
        from: { type: array, items: { type: string } }
        to: { type: array, items: { type: string } }
        bytes: { type: integer }
        rate: { type: integer }
        reason: { type: string }
        keys: { type: [string, 'null'] }
        remedy: { type: [string, 'null'] }
    Settings:
      type: object
      required: [settings, missing]
      properties:
        settings: { type: array, items: { $ref: '#/components/schemas/Setting' } }
        missing: { $ref: '#/components/schemas/Missing' }
    Setting:
      type: object
      required: [name, scope, value, values]
      properties:
        name: { type: string }
        scope: { enum: [cluster, node, restart] }
        stored: { type: boolean, description: 'Whether the cluster has stored a value for all nodes, although the scope is node' }
        value: { type: [string, 'null'], description: 'Null if the nodes differ. Passwords are hidden' }
        values: { type: object, additionalProperties: { type: [string, 'null'] } }
        section: { type: string, description: 'With describe=1' }
        description: { type: string, description: 'With describe=1' }
        default: { type: string, description: 'With describe=1. As in skein.conf, so a size has a unit' }
    SettingsChange:
      type: object
      required: [settings]
      additionalProperties: false
      properties:
        settings: { type: object, minProperties: 1, additionalProperties: { type: string } }
        node: { type: string, description: 'Only this one' }
    SettingsResult:
      type: object
      required: [cluster, results]
      properties:
        cluster: { type: boolean, description: 'Whether a cluster-wide directive was set' }
        temporary: { type: [string, 'null'], description: 'Why the change lasts only until a restart; null if it is durable' }
        results: { type: array, items: { type: object, properties: { node: { type: string }, error: { type: [string, 'null'] } } } }
    SlowCommands:
      type: object
      required: [commands, missing]
      properties:
        commands: { type: array, items: { $ref: '#/components/schemas/SlowCommand' } }
        missing: { $ref: '#/components/schemas/Missing' }
    SlowCommand:
      type: object
      required: [node, id, time, microseconds, command, client, client_name, request_id, phases]
      properties:
        node: { type: string }
        id: { type: integer }
        time: { type: integer, description: 'Seconds since 1970' }
        microseconds: { type: integer }
        command: { type: array, items: { type: string } }
        client: { type: string }
        client_name: { type: string }
        request_id: { type: [string, 'null'] }
        phases: { type: object, additionalProperties: { type: integer }, description: 'Microseconds in queue, sync, replication and apply' }
    Events:
      type: object
      required: [events, missing]
      properties:
        events: { type: array, items: { $ref: '#/components/schemas/Event' } }
        missing: { $ref: '#/components/schemas/Missing' }
    Event:
      type: object
      required: [time_ms, level, kind, message, nodes, fields, ids]
      properties:
        time_ms: { type: integer, description: 'Milliseconds since 1970, by the clock of the first node that saw it' }
        level: { type: string, enum: [notice, warning] }
        kind: { type: string, description: 'The first word of its log line, such as leader or flushed' }
        message: { type: string, description: 'A sentence for people' }
        nodes: { type: array, items: { type: string }, description: 'The nodes that saw it' }
        fields: { type: object, additionalProperties: { type: string } }
        ids: { type: array, items: { type: string }, description: 'Events of two reports are the same if they share an id' }
    Load:
      type: object
      required: [step, samples, nodes, missing]
      properties:
        step: { type: integer, description: 'The seconds that each sample covers: 1 for up to five minutes, and whole minutes beyond' }
        samples: { type: array, items: { $ref: '#/components/schemas/Sample' } }
        nodes: { type: array, items: { $ref: '#/components/schemas/Sample' } }
        missing: { $ref: '#/components/schemas/Missing' }
    Sample:
      type: object
      description: One step of the cluster, or the latest of one node. Counts are per second, and sizes in bytes
      required: [commands, writes, cross_group, cpu_usec, hits, misses, evicted, clients, memory, dataset, capacity, disk_data,
        disk_used, disk_free, disk_total, p50, p99, p999]
      properties:
        time: { type: integer, description: 'Seconds since 1970' }
        name: { type: string }
        commands: { type: integer, description: 'Commands with keys' }
        writes: { type: integer }
        cross_group: { type: integer }
        cpu_usec: { type: integer }
        hits: { type: number, description: 'Lookups that found their key' }
        misses: { type: number }
        evicted: { type: number }
        clients: { type: integer }
        memory: { type: integer, description: 'Resident' }
        dataset: { type: integer }
        capacity: { type: integer, description: 'What keys may take' }
        disk_data: { type: integer, description: 'Snapshots, the value store, and the entries of the WAL that are still needed' }
        disk_used: { type: integer, description: 'All files in the data directories, with reserved and preallocated space' }
        disk_free: { type: integer, description: 'Of the file system of the node that has least' }
        disk_total: { type: integer, description: 'Of the same file system' }
        p50: { type: [integer, 'null'], description: 'Microseconds, rounded up by at most a quarter' }
        p99: { type: [integer, 'null'] }
        p999: { type: [integer, 'null'] }
        heat: { type: array, items: { type: array, items: { type: integer } }, description: 'Pairs of a block of 128 slots, and its accesses' }
    HotKeys:
      type: object
      required: [keys, cross_group, missing]
      properties:
        keys: { type: array, items: { $ref: '#/components/schemas/RankedKey' } }
        cross_group: { type: array, items: { $ref: '#/components/schemas/RankedKey' } }
        missing: { $ref: '#/components/schemas/Missing' }
    LargestKeys:
      type: object
      required: [keys, examined, cursor]
      properties:
        keys: { type: array, items: { $ref: '#/components/schemas/RankedKey' } }
        examined: { type: integer }
        cursor: { type: [string, 'null'], description: 'Null after the last page' }
    RankedKey:
      type: object
      required: [key]
      properties:
        key: { type: string }
        encoding: { const: base64, description: Present if the key is not text }
        rate: { type: integer, description: 'Uses per second' }
        type: { type: string }
        bytes: { type: integer }
    Backups:
      type: object
      required: [backups, unreadable]
      properties:
        backups: { type: array, items: { $ref: '#/components/schemas/Backup' } }
        unreadable:
          type: array
          description: Backups whose manifest is damaged or cannot be read
          items: { type: object, required: [path, error], properties: { path: { type: string }, error: { type: string } } }
    Backup:
      type: object
      required: [path, time, keys, bytes]
      properties:
        path: { type: string }
        time: { type: integer, description: 'Seconds since 1970' }
        keys: { type: integer }
        bytes: { type: integer }
        warning: { type: [string, 'null'], description: Set if it is empty or drastically smaller than the last good one }
    NewBackup:
      type: object
      additionalProperties: false
      properties:
        keep: { type: integer, minimum: 1, maximum: 1000000, description: Remove all but so many backups afterwards }
    Operations:
      type: object
      required: [operations]
      properties:
        operations: { type: array, items: { $ref: '#/components/schemas/Operation' } }
    Operation:
      type: object
      required: [id, title, begun, state, done, total, message, warning]
      properties:
        id: { type: string }
        title: { type: string }
        begun: { type: integer, description: 'Seconds since 1970' }
        state: { enum: [running, done, failed] }
        done: { type: integer }
        total: { type: integer }
        message: { type: string, description: 'What it waits for, its result, or why it failed' }
        warning: { type: [string, 'null'] }
    Login:
      type: object
      required: [password]
      properties:
        user: { type: [string, 'null'] }
        password: { type: string }
    Session:
      type: object
      required: [user]
      properties:
        user: { type: string }
        token: { type: string }
    Commands:
      type: object
      required: [commands]
      properties:
        commands: { type: array, minItems: 1, maxItems: 1000, items: { type: array, minItems: 1, items: { type: string } } }
    Replies:
      type: object
      required: [replies]
      properties:
        replies: { type: array, description: 'Strings, numbers, booleans, nulls and arrays; or an object with error, double, integer (beyond 2^53) or map' }
