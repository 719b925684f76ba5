//! T14: a cluster that runs keeps its bucket, whatever is started beside it.

use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_storage::remote::keys::Owner;
use quipu_storage::remote::owner;

use crate::bucket::SimBucket;
use crate::claims::Verdict;

/// Checks that a cluster with this catalog is still the owner that it was, and may write.
pub(crate) fn check(bucket: &SimBucket, before: Owner, catalog: &RemoteCatalog) -> Verdict {
    let current = owner::current(bucket).map_err(|why| why.to_string())?;

    match catalog.store.read_only {
        _ if current != Some(before) => Err(format!("{before:?} is fenced by {current:?}")),
        Some(read_only) => Err(format!("the owner only reads: {read_only:?}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::TopicId;
    use quipu_storage::remote::store::ObjectStore;

    use super::*;
    use crate::bucket::BucketFaults;

    fn check_after(generations: u32) -> Verdict {
        let bucket = SimBucket::new(0, BucketFaults::default());
        let first = Owner { id: TopicId::ZERO, generation: 0 };

        for generation in 0..generations {
            let contents = format!("quipu remote storage 2\n{}\n7\n", first.id);
            bucket.put(&Owner { generation, ..first }.key(), &[contents.into()]).unwrap();
        }
        check(&bucket, first, &RemoteCatalog::default())
    }

    #[test]
    fn same_owner_keeps_the_claim() {
        assert_eq!(check_after(1), Ok(()));
    }

    #[test]
    fn next_generation_breaks_the_claim() {
        assert!(check_after(2).is_err());
    }
}
