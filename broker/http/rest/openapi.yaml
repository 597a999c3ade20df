openapi: 3.0.3
info:
  title: pgcursus REST API
  version: "1"
  description: |
    Produce, consume and work queues for clients that cannot keep a connection. Any broker serves any request.

    Request bodies need `Content-Type: application/json` and are limited to 1 MiB. Unknown members and query
    parameters are rejected. Offsets and timestamps are exact 64-bit integers.
servers:
  - url: /api/v1
security:
  - {}
  - basic: []
  - bearer: []

paths:
  /openapi.yaml:
    get:
      operationId: getSpecification
      summary: Returns this document.
      security: []
      responses:
        "200":
          description: The document.
          content: {application/yaml: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}

  /topics/{topic}/records:
    parameters:
      - $ref: "#/components/parameters/topic"
    post:
      operationId: produce
      summary: Appends a batch of records with the durability of acks=all.
      description: |
        The whole batch is validated first. The records of one partition are then stored atomically and in order, but
        each partition succeeds or fails on its own. After a 4xx or 503 status from the broker, nothing was stored.
        Without a response, the outcome is unknown. The broker does not deduplicate repeated requests.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [records]
              additionalProperties: false
              properties:
                records:
                  type: array
                  minItems: 1
                  maxItems: 1000
                  items: {$ref: "#/components/schemas/NewRecord"}
      responses:
        "200":
          description: All records are stored.
          content:
            application/json:
              schema:
                type: object
                required: [records]
                additionalProperties: false
                properties:
                  records: {$ref: "#/components/schemas/Results"}
        "500":
          description: Some records are stored (`partially_stored`), or may be (`outcome_unknown`).
          content:
            application/json:
              schema:
                type: object
                required: [error, message]
                additionalProperties: false
                properties:
                  error: {type: string, enum: [partially_stored, outcome_unknown, failed]}
                  message: {type: string}
                  records: {$ref: "#/components/schemas/Results"}
        default: {$ref: "#/components/responses/Error"}

  /topics/{topic}/partitions/{partition}/records:
    parameters:
      - $ref: "#/components/parameters/topic"
      - {name: partition, in: path, required: true, schema: {type: integer, format: int32, minimum: 0}}
    get:
      operationId: read
      summary: Reads the committed records of a partition from an offset, without a group.
      parameters:
        - name: offset
          in: query
          description: An offset, `earliest` or `latest`.
          schema: {type: string, pattern: "^(earliest|latest|[0-9]+)$", default: earliest}
        - name: leader_epoch
          in: query
          description: |
            From the response that gave the offset. The read then fails with `log_truncated` if a failover or a restore
            has removed records below the offset (KIP-320).
          schema: {type: integer, format: int32, minimum: 0}
        - {name: max_records, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: max_bytes, in: query, schema: {$ref: "#/components/schemas/MaxBytes"}}
        - {name: wait_ms, in: query, schema: {$ref: "#/components/schemas/WaitMs"}}
        - {name: format, in: query, schema: {$ref: "#/components/schemas/Format"}}
      responses:
        "200":
          description: The records, in order of offset. There may be none.
          content:
            application/json:
              schema:
                type: object
                required: [records, next_offset, leader_epoch, earliest_offset, end_offset]
                additionalProperties: false
                properties:
                  records: {type: array, items: {$ref: "#/components/schemas/Record"}}
                  next_offset: {type: integer, format: int64, description: The offset for the next request.}
                  leader_epoch: {type: integer, format: int32, description: The epoch for the next request.}
                  earliest_offset: {type: integer, format: int64, description: The log start offset.}
                  end_offset: {type: integer, format: int64, description: The log end offset.}
        default: {$ref: "#/components/responses/Error"}

  /topics/{topic}/queues/{group}/take:
    parameters:
      - $ref: "#/components/parameters/topic"
      - $ref: "#/components/parameters/group"
    post:
      operationId: take
      summary: Leases records from a work queue.
      description: An unknown group becomes a queue that starts at the earliest offset.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                max_records: {type: integer, minimum: 1, maximum: 1000, default: 1}
                max_bytes: {$ref: "#/components/schemas/MaxBytes"}
                wait_ms: {$ref: "#/components/schemas/WaitMs"}
                lease_ms: {$ref: "#/components/schemas/LeaseMs"}
                format: {$ref: "#/components/schemas/Format"}
      responses:
        "200":
          description: The leased records. There may be none.
          content:
            application/json:
              schema:
                type: object
                required: [records]
                additionalProperties: false
                properties:
                  records:
                    type: array
                    items:
                      allOf:
                        - $ref: "#/components/schemas/Record"
                        - required: [delivery_count, receipt]
        default: {$ref: "#/components/responses/Error"}

  /topics/{topic}/queues/{group}/acknowledge:
    parameters:
      - $ref: "#/components/parameters/topic"
      - $ref: "#/components/parameters/group"
    post:
      operationId: acknowledge
      summary: Marks records as processed.
      requestBody: {$ref: "#/components/requestBodies/Receipts"}
      responses:
        "204": {$ref: "#/components/responses/Applied"}
        default: {$ref: "#/components/responses/Error"}

  /topics/{topic}/queues/{group}/release:
    parameters:
      - $ref: "#/components/parameters/topic"
      - $ref: "#/components/parameters/group"
    post:
      operationId: release
      summary: Makes records available again at once, without using up an attempt.
      requestBody: {$ref: "#/components/requestBodies/Receipts"}
      responses:
        "204": {$ref: "#/components/responses/Applied"}
        default: {$ref: "#/components/responses/Error"}

  /topics/{topic}/queues/{group}/retry:
    parameters:
      - $ref: "#/components/parameters/topic"
      - $ref: "#/components/parameters/group"
    post:
      operationId: retry
      summary: Reports a failed attempt. The records are delivered again after a delay, or dead-lettered.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [receipts]
              additionalProperties: false
              properties:
                receipts: {$ref: "#/components/schemas/Receipts"}
                delay_ms:
                  type: integer
                  format: int64
                  minimum: 0
                  maximum: 31536000000
                  description: The default is the queue's backoff.
                error: {$ref: "#/components/schemas/ErrorText"}
      responses:
        "204": {$ref: "#/components/responses/Applied"}
        default: {$ref: "#/components/responses/Error"}

  /topics/{topic}/queues/{group}/reject:
    parameters:
      - $ref: "#/components/parameters/topic"
      - $ref: "#/components/parameters/group"
    post:
      operationId: reject
      summary: Moves records to the dead-letter topic.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [receipts]
              additionalProperties: false
              properties:
                receipts: {$ref: "#/components/schemas/Receipts"}
                error: {$ref: "#/components/schemas/ErrorText"}
      responses:
        "204": {$ref: "#/components/responses/Applied"}
        default: {$ref: "#/components/responses/Error"}

  /topics/{topic}/queues/{group}/extend:
    parameters:
      - $ref: "#/components/parameters/topic"
      - $ref: "#/components/parameters/group"
    post:
      operationId: extend
      summary: Extends leases. A lease is never shortened.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [receipts, lease_ms]
              additionalProperties: false
              properties:
                receipts: {$ref: "#/components/schemas/Receipts"}
                lease_ms: {$ref: "#/components/schemas/LeaseMs"}
      responses:
        "204": {$ref: "#/components/responses/Applied"}
        default: {$ref: "#/components/responses/Error"}

components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer, bearerFormat: JWT}

  parameters:
    topic: {name: topic, in: path, required: true, schema: {type: string}}
    group: {name: group, in: path, required: true, description: The name of the queue., schema: {type: string}}

  requestBodies:
    Receipts:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [receipts]
            additionalProperties: false
            properties:
              receipts: {$ref: "#/components/schemas/Receipts"}

  responses:
    Applied:
      description: The request applies to all receipts. After a 4xx status, it applies to none.
    Error:
      description: |
        | status | `error` |
        |---|---|
        | 400 | `invalid_body`, `invalid_parameter`, `invalid_record`, `invalid_receipt`, `topic_rejected` |
        | 401 | `login_required`, `login_failed` |
        | 403 | `not_permitted`, `topic_access_denied`, `limit_exceeded`, `not_here` (address, TLS, origin, ...) |
        | 404 | `topic_not_found`, `partition_not_found` |
        | 405 | `no_such_request` |
        | 409 | `lease_lost`, `not_a_queue`, `position_lost`, `offset_out_of_range`, `log_truncated` |
        | 413 | `body_too_large`, `records_too_large` |
        | 429 | `request_rate_exceeded`, `quota_exceeded`, `too_many_waiting_requests` |
        | 500 | `outcome_unknown`, `failed`, `remote_object_damaged` |
        | 503 | `not_stored`, `postgresql_unavailable`, `remote_storage_unavailable`, `timed_out`, `busy` |
      headers:
        Retry-After:
          description: Seconds. Every 429 response has it.
          schema: {type: integer}
      content:
        application/json:
          schema:
            type: object
            required: [error, message]
            additionalProperties: false
            properties:
              error: {type: string, description: A stable code.}
              message: {type: string, description: A description for people.}

  schemas:
    NewRecord:
      type: object
      description: It has at most one form of the key, and exactly one form of the value.
      additionalProperties: false
      oneOf:
        - required: [value]
        - required: [value_text]
        - required: [value_base64]
      properties:
        key: {type: string, nullable: true, description: Stored as UTF-8.}
        key_json: {nullable: true, description: Any JSON value. Its text is stored byte for byte.}
        key_base64: {type: string, format: byte, nullable: true}
        value: {nullable: true, description: Any JSON value. Its text is stored byte for byte. `null` is a tombstone.}
        value_text: {type: string, nullable: true, description: Stored as UTF-8.}
        value_base64: {type: string, format: byte, nullable: true}
        headers: {$ref: "#/components/schemas/Headers"}
        partition:
          type: integer
          format: int32
          minimum: 0
          description: |
            By default the topic's partitioner hashes the key. The records of a request that it does not hash go to one
            partition, which changes with each request.
        timestamp:
          type: integer
          format: int64
          minimum: 0
          description: Unix milliseconds. The default is the time of the append.

    Results:
      type: array
      description: One element per record, in the order of the request.
      items:
        type: object
        required: [status]
        additionalProperties: false
        properties:
          status: {type: string, enum: [stored, failed, unknown]}
          partition: {type: integer, format: int32}
          offset:
            type: integer
            format: int64
            description: -1 if the header `cursus-deliver-at` delayed one of the request's records for this partition.

    Record:
      type: object
      description: It has exactly one form of the key and one of the value. See `Format`.
      required: [partition, offset, timestamp, headers]
      additionalProperties: false
      oneOf:
        - required: [value]
        - required: [value_text]
        - required: [value_base64]
      properties:
        partition: {type: integer, format: int32}
        offset: {type: integer, format: int64}
        timestamp: {type: integer, format: int64, description: Unix milliseconds.}
        key: {type: string, nullable: true}
        key_base64: {type: string, format: byte}
        value: {nullable: true, description: "The stored JSON text, or `null` for a tombstone in every format."}
        value_text: {type: string}
        value_base64: {type: string, format: byte}
        headers: {$ref: "#/components/schemas/Headers"}
        delivery_count: {type: integer, minimum: 1, description: Only from a queue. It is 1 on the first delivery.}
        receipt: {type: string, description: Only from a queue. It is valid on every broker and in SQL.}

    Headers:
      type: object
      description: Of several stored headers with the same name, the last one is returned.
      additionalProperties:
        anyOf:
          - {type: string, nullable: true}
          - type: object
            required: [base64]
            additionalProperties: false
            properties:
              base64: {type: string, format: byte}

    Format:
      type: string
      enum: [json, text, base64]
      default: json
      description: |
        The preferred form of values. A value that is not JSON is returned as text, and a key or value that is not UTF-8
        as base64. `base64` applies to keys too.

    MaxBytes:
      type: integer
      minimum: 1
      maximum: 4194304
      default: 1048576
      description: The limit on the size of the records in the response, as JSON. The first record is always returned.

    WaitMs:
      type: integer
      minimum: 0
      maximum: 60000
      default: 0
      description: How long to wait if there are no records. The wait can end earlier without records.

    LeaseMs:
      type: integer
      format: int64
      minimum: 1
      maximum: 31536000000
      description: The time from now until the records are delivered again. The default is the queue's lease time.

    Receipts:
      type: array
      minItems: 1
      maxItems: 1000
      description: Receipts of this topic and group.
      items: {type: string}

    ErrorText:
      type: string
      description: Why the attempt failed. A dead letter records the last error.
