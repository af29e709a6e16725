internal import FoundationEssentials
internal import ObjectStorage

/// The objects below a prefix of an S3 bucket.
///
/// Requests are signed without an SDK, which would be the project's largest dependency, for five calls.
struct Bucket: ObjectStore {
    private static let pagesMax = 20_000

    private let location: S3Location
    private let region: String
    private let credentials: CredentialSource

    init(_ location: S3Location) {
        self.location = location
        region = location.region ?? environment("AWS_REGION", "AWS_DEFAULT_REGION") ?? "us-east-1"
        credentials = CredentialSource(region: region)
    }

    var url: String { "s3://\(location.bucket)/\(location.prefix)" }

    func get(_ name: String) throws(ObjectStoreError) -> [UInt8]? {
        let reply = try send("GET", name)
        if reply.status == 200 { return reply.body }
        // A missing bucket, or a proxy's 404, says nothing about the object.
        guard reply.errorCode == "NoSuchKey" else { throw failure(reply, "read", name) }
        return nil
    }

    func put(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) {
        let reply = try send("PUT", name, body: bytes)
        guard reply.isSuccess else { throw failure(reply, "write", name) }
    }

    func create(_ name: String, _ bytes: [UInt8]) throws(ObjectStoreError) -> Bool {
        let reply = try send("PUT", name, headers: ["if-none-match": "*"], body: bytes)
        if reply.isSuccess { return true }
        guard reply.status == 412 else { throw failure(reply, "create", name) }
        guard reply.isRetry else { return false }
        // The object may be that of an attempt whose reply was lost.
        return try get(name) == bytes
    }

    func delete(_ name: String) throws(ObjectStoreError) {
        let reply = try send("DELETE", name)
        guard reply.isSuccess || reply.errorCode == "NoSuchKey" else {
            throw failure(reply, "delete", name)
        }
    }

    func list(_ prefix: String, after: String?) throws(ObjectStoreError) -> [ObjectInfo] {
        var query = ["list-type": "2", "prefix": location.prefix + prefix]
        // MinIO refuses a start outside the prefix.
        if let after, after.hasPrefix(prefix) { query["start-after"] = location.prefix + after }
        var found: [ObjectInfo] = []
        for _ in 0..<Self.pagesMax {
            let reply = try send("GET", nil, query: query)
            guard reply.isSuccess else { throw failure(reply, "list", prefix) }
            let page = reply.document
            found += try objects(in: page).filter {
                $0.name.hasPrefix(prefix) && $0.name > after ?? ""
            }
            guard found.count <= ObjectStores.listedObjectsMax else { break }
            if page["IsTruncated"] == "false" { return found.sorted { $0.name < $1.name } }
            guard let token = page["NextContinuationToken"], token != query["continuation-token"]
            else { throw invalidListing }
            query["continuation-token"] = token
        }
        throw ObjectStoreError("\(url) has too many objects to list")
    }

    /// A partial listing must never pass for a whole one: readers would take an old manifest for the newest.
    private var invalidListing: ObjectStoreError {
        ObjectStoreError("the listing of \(url) is invalid")
    }

    private func objects(in page: Markup) throws(ObjectStoreError) -> [ObjectInfo] {
        guard page.closes("ListBucketResult") else { throw invalidListing }
        var objects: [ObjectInfo] = []
        for entry in page.elements("Contents") {
            guard let key = entry["Key"], key.utf8.starts(with: location.prefix.utf8),
                let size = entry["Size"].flatMap({ Int($0) }), size >= 0,
                let date = entry.date("LastModified")
            else { throw invalidListing }
            let name = String(
                decoding: key.utf8.dropFirst(location.prefix.utf8.count), as: UTF8.self)
            guard ObjectName.isValid(name) else { continue }
            let time = Int64((date.timeIntervalSince1970 * 1000).rounded())
            objects.append(ObjectInfo(name: name, size: size, modifiedMilliseconds: time))
        }
        return objects
    }

    private func send(
        _ method: String, _ name: String?, query: [String: String] = [:],
        headers: [String: String] = [:],
        body: [UInt8] = []
    ) throws(ObjectStoreError) -> Reply {
        // The region becomes a part of the host to which a web identity token goes.
        guard region.utf8.allSatisfy(ObjectName.allows), !region.contains("."),
            !region.lowercased().hasPrefix("s3")
        else { throw ObjectStoreError("the S3 region is invalid") }
        var request = Request(
            method: method, endpoint: try Endpoint(location, region: region),
            key: name.map { location.prefix + $0 }, query: query, headers: headers, body: body)
        request.sign(with: try credentials.current(), region: region)
        let reply = try Transport.send(request)
        if reply.status == 400 || reply.status == 403 { credentials.forgetSession() }
        return reply
    }

    private func failure(_ reply: Reply, _ action: String, _ name: String) -> ObjectStoreError {
        var text = "cannot \(action) \(url)\(name): \(reply.summary)"
        if let actual = reply.region ?? reply.document["Region"], actual != region,
            ObjectName.isValid(actual)
        {
            text += "; the bucket is in the region \(actual), not \(region)"
        }
        return ObjectStoreError(text)
    }
}
