"""The methods and messages of the API, from etcd's own .proto files: a mistake in Skein's copies cannot hide."""

import collections
import os
import re
import tempfile

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_tools import protoc

from ..harness import ROOT

UNPACKED = os.path.join(ROOT, ".build/etcd-3.5")
SOURCES = ["api/mvccpb/kv.proto", "api/authpb/auth.proto", "api/etcdserverpb/rpc.proto",
           "server/etcdserver/api/v3lock/v3lockpb/v3lock.proto", "server/etcdserver/api/v3election/v3electionpb/v3election.proto"]

Method = collections.namedtuple("Method", "path json_path request response is_stream")


def compile_sources():
    """Returns the descriptors, and each method's path in the JSON gateway. The annotations need other projects' files, and are dropped."""
    paths = {}
    with tempfile.TemporaryDirectory() as folder:
        for source in SOURCES:
            with open(os.path.join(UNPACKED, "usr/share/gocode/src/go.etcd.io/etcd", source)) as file:
                text = re.sub("//.*", "", file.read())
            paths.update(re.findall(r'rpc (\w+)[^"]*post: "(.*)"', text))
            text = re.sub(r'import ".*(gogo|annotations).proto";|option \([^;]*;', "", text)
            with open(os.path.join(folder, os.path.basename(source)), "w") as file:
                file.write(re.sub(r'import ".*/', 'import "', text))
        output = os.path.join(folder, "descriptors")
        assert protoc.main(["protoc", "-I" + folder, "-o" + output, *map(os.path.basename, SOURCES)]) == 0
        with open(output, "rb") as file:
            return descriptor_pb2.FileDescriptorSet.FromString(file.read()).file, paths


def methods():
    # aetcd registers the same names in the default pool.
    (files, paths), pool = compile_sources(), descriptor_pool.DescriptorPool()
    message = lambda name: message_factory.GetMessageClass(pool.FindMessageTypeByName(name[1:]))
    for file in files:
        pool.Add(file)
    return {method.name: Method("/%s.%s/%s" % (file.package, service.name, method.name), paths[method.name],
                                message(method.input_type), message(method.output_type), method.server_streaming)
            for file in files for service in file.service for method in service.method}


METHODS = methods()
