openapi: 3.1.0
info:
  title: Skein over HTTP
  version: '1'
  description: >-
    The keys of a Skein cluster, served by skein-gateway. Keys and values are text, or base64 with `encoding=base64`.
    Each failure has a JSON body with the reason.
servers:
  - url: http://127.0.0.1:8081
tags:
  - { name: keys, description: One key at a time }
  - { name: bulk, description: Many keys at a time }
  - { name: state, description: The gateway and its node }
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
        Pairs come in no particular order, and one that is written meanwhile may come twice. A page may have fewer than
        `limit`, even none, although others follow: as long as there is a `cursor`, ask again with it.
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
              example: { pairs: [{ key: greeting, value: hello }], cursor: '1024' }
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
        `/api/import` takes the answer. If it cannot be completed, the connection ends without the last chunk.
      parameters:
        - { $ref: '#/components/parameters/Prefix' }
        - { $ref: '#/components/parameters/Encoding' }
      responses:
        '200':
          description: >-
            The elements of the array as JSON, each in a line of its own. Pairs that are not text are in base64 and say so.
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
      summary: The node's figures for Prometheus
      responses:
        '200':
          description: Metrics in the text format; `redis_up 0` if the node does not answer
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
components:
  securitySchemes:
    basic:
      type: http
      scheme: basic
      description: Passed on to the nodes
    bearer:
      type: http
      scheme: bearer
      description: A JSON Web Token, if the nodes accept them, or the password of the default user
  parameters:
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
      description: How keys and values are written in the request and in the answer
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
      description: From the answer before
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
      description: Executed once or not at all; the answer is lost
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
