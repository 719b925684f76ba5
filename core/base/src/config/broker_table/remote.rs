//! The broker configs of tiered storage and of the copies for a restore.

use crate::config::definition::Kind::{Boolean, Int, Long, Password, String};
use crate::config::definition::{ConfigDef, FOREVER, Valid, def, unset};

/// The store, and how it is reached.
pub(super) const STORE: &[ConfigDef] = &[
    unset("quipu.remote.storage.url", String)
        .valid(Valid::NonEmpty)
        .at_start()
        .doc("The remote storage: s3://bucket/prefix or file:///path, the same on every broker."),
    unset("quipu.remote.s3.endpoint", String)
        .at_start()
        .doc("The URL of an S3 server other than Amazon's. The default is AWS_ENDPOINT_URL."),
    unset("quipu.remote.s3.region", String)
        .at_start()
        .doc("The bucket's region. The default is AWS_REGION, or else us-east-1."),
    unset("quipu.remote.s3.access.key.id", String)
        .doc("The access key. The default is AWS_ACCESS_KEY_ID."),
    unset("quipu.remote.s3.secret.access.key", Password)
        .doc("The secret of the access key. The default is AWS_SECRET_ACCESS_KEY."),
    unset("quipu.remote.s3.credentials.file", String)
        .valid(Valid::NonEmpty)
        .at_start()
        .doc("A file with the keys, in the format of ~/.aws/credentials. Changes take effect."),
    def("quipu.remote.s3.instance.credentials", Boolean, "false").at_start().doc(
        "Whether a broker without keys asks the metadata service of its instance or container.",
    ),
    unset("quipu.remote.s3.ca.file", String)
        .at_start()
        .doc("A PEM file with the CAs of the S3 server, in place of the system's."),
    def("quipu.remote.request.timeout.ms", Int, "30000")
        .at_least(1)
        .at_start()
        .doc("How long a request to the store may take, besides four seconds for each MiB."),
];

/// Uploads and reads.
pub(super) const TIERING: &[ConfigDef] = &[
    unset("quipu.remote.upload.interval.ms", Long)
        .valid(Valid::MinusOneOr(1000, i64::MAX))
        .at_start()
        .doc(
            "All records are copied to the bucket within this time; -1 for never. A first bucket \
         begins with a minute.",
        ),
    unset("quipu.remote.delete.delay.ms", Long)
        .at_least(0)
        .at_start()
        .doc("How long deleted records stay in the bucket. The default is a day."),
    def("quipu.remote.object.bytes", Int, "67108864")
        .valid(Valid::Between(1024, 1 << 30))
        .doc("The size of a full object. Uploads take the memory of two."),
    def("quipu.remote.read.memory.bytes", Long, "134217728")
        .at_least(1 << 20)
        .at_start()
        .doc("The most memory for records that were downloaded for consumers."),
    def("log.local.retention.bytes", Long, "-2")
        .at_least(-2)
        .doc("Default of local.retention.bytes."),
    def("log.local.retention.ms", Long, "-2").at_least(-2).doc("Default of local.retention.ms."),
    def("log.remote.copy.lag.bytes", Long, "-1")
        .at_least(-1)
        .doc("Default of remote.copy.lag.bytes."),
    def("log.remote.copy.lag.ms", Long, "0").at_least(-1).doc("Default of remote.copy.lag.ms."),
    def("remote.log.manager.task.interval.ms", Long, "30000")
        .at_least(1)
        .at_start()
        .doc("How often to look for segments to upload, and for objects to delete."),
    def("remote.log.manager.copier.thread.pool.size", Int, "10")
        .at_least(1)
        .doc("The most uploads at once."),
    def("remote.log.manager.copy.max.bytes.per.second", Long, FOREVER)
        .at_least(1)
        .doc("The most bytes that a broker uploads in a second, on average."),
    def("remote.log.reader.threads", Int, "10").at_least(1).doc("The most downloads at once."),
    def("remote.fetch.max.wait.ms", Int, "500")
        .at_least(1)
        .doc("How long a fetch waits for a download. The next one gets its records."),
    def("remote.list.offsets.request.timeout.ms", Long, "30000")
        .at_least(1)
        .doc("How long a search by time may wait for an object."),
];
