//! The encodings of Java's `DataOutput`, and of the Java host's `BinaryFields`.

use bytes::{Buf as _, BufMut as _, Bytes};

use crate::{ExportError, Result};

pub(crate) trait DataOutput {
    fn put_count(&mut self, count: usize) -> Result<()>;
    /// With its length.
    fn put_sized(&mut self, bytes: &[u8]) -> Result<()>;
    fn put_utf(&mut self, text: &str) -> Result<()>;
    fn put_offsets(&mut self, offsets: &[i64]) -> Result<()>;
}

impl DataOutput for Vec<u8> {
    fn put_count(&mut self, count: usize) -> Result<()> {
        self.put_i32(i32::try_from(count).map_err(|_| ExportError::TooLarge("a value or list"))?);
        Ok(())
    }

    fn put_sized(&mut self, bytes: &[u8]) -> Result<()> {
        self.put_count(bytes.len())?;
        self.put_slice(bytes);
        Ok(())
    }

    fn put_utf(&mut self, text: &str) -> Result<()> {
        let encoded = simd_cesu8::mutf8::encode(text);
        self.put_u16(u16::try_from(encoded.len()).map_err(|_| ExportError::TooLarge("a name"))?);
        self.put_slice(&encoded);
        Ok(())
    }

    fn put_offsets(&mut self, offsets: &[i64]) -> Result<()> {
        self.put_count(offsets.len())?;
        self.extend(offsets.iter().flat_map(|offset| offset.to_be_bytes()));
        Ok(())
    }
}

pub(crate) struct Fields(pub Bytes);

impl Fields {
    pub fn int(&mut self) -> Result<i32> {
        self.0.try_get_i32().map_err(|_| ExportError::Corrupt)
    }

    pub fn long(&mut self) -> Result<i64> {
        self.0.try_get_i64().map_err(|_| ExportError::Corrupt)
    }

    pub fn boolean(&mut self) -> Result<bool> {
        Ok(self.0.try_get_u8().map_err(|_| ExportError::Corrupt)? != 0)
    }

    pub fn bytes(&mut self) -> Result<Bytes> {
        let length = self.count()?;
        Ok(self.0.split_to(length))
    }

    pub fn string(&mut self) -> Result<String> {
        String::from_utf8(self.bytes()?.into()).map_err(|_| ExportError::Corrupt)
    }

    pub fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        (0..self.count()?).map(|_| item(self)).collect()
    }

    pub fn check_version(&mut self, supported: i32) -> Result<()> {
        match self.int()? {
            version if version == supported => Ok(()),
            version => Err(ExportError::Version(version)),
        }
    }

    /// Each item that follows has at least one byte.
    fn count(&mut self) -> Result<usize> {
        let count = usize::try_from(self.int()?).ok();
        count
            .filter(|count| *count <= self.0.len())
            .ok_or(ExportError::Corrupt)
    }
}
