//! Looking up what has happened to a job.

use crate::error::require;
use crate::protocol::{FindJobRequest, JobStatus};
use crate::records::partition_for;
use crate::{Admin, Result};

impl Admin {
    /// Reports what has happened to the job at the position that `send` returned. This may search
    /// the dead-letter topic, so do not use it to poll for a result. It needs release 0.4.
    pub async fn find_job(
        &self,
        group: &str,
        topic: &str,
        partition: u32,
        offset: i64,
    ) -> Result<JobStatus> {
        let group = group.into();
        self.find(topic, FindJobRequest { group, partition, offset, ..Default::default() }).await
    }

    /// Looks up a job by its ID. The broker knows an ID while the job is scheduled, and for the
    /// topic's `dedup.window.ms` after that.
    pub async fn find_job_by_id(&self, group: &str, topic: &str, id: &str) -> Result<JobStatus> {
        require(!id.is_empty(), "the ID must not be empty")?;
        let partition = partition_for(id.as_bytes(), self.topic(topic).await?.partitions.len());
        let (group, id) = (group.into(), id.to_owned().into());
        self.find(topic, FindJobRequest { group, partition, id, ..Default::default() }).await
    }

    async fn find(&self, topic: &str, mut request: FindJobRequest) -> Result<JobStatus> {
        let mut topic = topic.to_owned();
        loop {
            let step = |topic_id| FindJobRequest { topic_id, ..request.clone() };
            let response = self.ask_leader(&topic, request.partition, step).await?;
            if response.next_topic.is_empty() {
                return Ok(response.job);
            }
            (topic, request.partition) = (response.next_topic, response.next_partition);
            request.cursor = response.cursor;
        }
    }
}
