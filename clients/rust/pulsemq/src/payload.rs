//! Typed payloads: converting between values and the bytes of a message.

use std::marker::PhantomData;

use crate::error::require;
use crate::{ErrorKind, Message, Producer, Record, Result, Stored};

/// The error of a [`Serializer`] or [`Deserializer`].
pub type PayloadError = Box<dyn std::error::Error + Send + Sync>;

/// Converts values of type `T` to bytes.
pub trait Serializer<T: ?Sized> {
    /// Returns the bytes to send for a value.
    fn serialize(&self, value: &T) -> Result<Vec<u8>, PayloadError>;
}

/// Converts bytes to values of type `T`.
pub trait Deserializer<T> {
    /// Returns the value that the bytes represent.
    fn deserialize(&self, data: &[u8]) -> Result<T, PayloadError>;
}

/// A JSON [`Serializer`] and [`Deserializer`] for serde types.
#[cfg(feature = "serde")]
#[derive(Clone, Copy, Debug, Default)]
pub struct Json;

#[cfg(feature = "serde")]
impl<T: serde::Serialize + ?Sized> Serializer<T> for Json {
    fn serialize(&self, value: &T) -> Result<Vec<u8>, PayloadError> {
        Ok(serde_json::to_vec(value)?)
    }
}

#[cfg(feature = "serde")]
impl<T: serde::de::DeserializeOwned> Deserializer<T> for Json {
    fn deserialize(&self, data: &[u8]) -> Result<T, PayloadError> {
        Ok(serde_json::from_slice(data)?)
    }
}

impl Record {
    /// Deserializes the value, or fails with [`ErrorKind::Undecodable`].
    pub fn decode<T>(&self, format: &impl Deserializer<T>) -> Result<T> {
        let Self { topic, partition, offset, value, .. } = self;
        format.deserialize(value.as_deref().unwrap_or_default()).map_err(|e| {
            ErrorKind::Undecodable.because(format!(
                "cannot decode offset {offset} of topic {topic:?} partition {partition}: {e}"
            ))
        })
    }
}

/// Sends messages. [`Producer`] implements it, so code that takes a `Sender` can be tested with a
/// mock.
pub trait Sender {
    /// Sends a message and waits until it is stored.
    fn send(&self, message: Message<'_>) -> impl Future<Output = Result<Stored>> + Send;

    /// Returns a producer that serializes values and sends them to one topic.
    fn typed<T: ?Sized, F: Serializer<T>>(
        &self,
        topic: &str,
        format: F,
    ) -> TypedProducer<T, F, Self>
    where
        Self: Clone,
    {
        TypedProducer { sender: self.clone(), topic: topic.into(), format, value: PhantomData }
    }
}

impl Sender for Producer {
    fn send(&self, message: Message<'_>) -> impl Future<Output = Result<Stored>> + Send {
        Producer::send(self, message)
    }
}

/// Sends values of type `T` to one topic. Create it with [`Sender::typed`].
pub struct TypedProducer<T: ?Sized, F, S = Producer> {
    sender: S,
    topic: String,
    format: F,
    value: PhantomData<fn(&T)>,
}

impl<T: ?Sized, F: Serializer<T>, S: Sender> TypedProducer<T, F, S> {
    /// Serializes a value, sends it and waits until it is stored.
    pub async fn send(&self, value: &T) -> Result<Stored> {
        self.send_with(value, Message::default()).await
    }

    /// Sends a value with the key, headers and attributes of `rest`, whose topic and value must be
    /// unset.
    pub async fn send_with(&self, value: &T, rest: Message<'_>) -> Result<Stored> {
        require(
            rest.topic.is_empty() && rest.value.is_none(),
            "a typed producer sets the message's topic and value itself; leave them unset",
        )?;
        let data = self.format.serialize(value).map_err(|e| ErrorKind::Invalid.because(e))?;
        self.sender.send(Message { topic: &self.topic, value: Some(&data), ..rest }).await
    }
}
