//! Rows of figures as text.

use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue};
use prometheus_client::metrics::MetricType;
use std::fmt::Result;

/// A figure's name, its help text, and how it is read.
pub type FigureOf<T, V = u64> = (&'static str, &'static str, fn(&T) -> V);

/// A figure with a row for each set of labels.
pub fn gauge<const N: usize, V: EncodeGaugeValue>(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    labels: [&str; N],
    rows: impl IntoIterator<Item = ([impl AsRef<str>; N], V)>,
) -> Result {
    let mut figure = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (values, value) in rows {
        let mut values = values.iter();
        let pairs = labels.map(|label| (label, values.next().map_or("", AsRef::as_ref)));
        figure.encode_family(&pairs)?.encode_gauge(&value)?;
    }
    Ok(())
}

/// A figure of the node or the pool as a whole.
pub fn total(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: impl EncodeGaugeValue,
) -> Result {
    encoder.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus_client::collector::Collector;
    use prometheus_client::registry::Registry;

    #[derive(Debug)]
    struct Quoted;

    impl Collector for Quoted {
        fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result {
            gauge(&mut encoder, "g", "help", ["plain", "odd"], [(["a b", "c\"d\\e\nf"], 1)])
        }
    }

    #[test]
    fn a_value_cannot_end_its_row() {
        let (mut registry, mut text) = (Registry::default(), String::new());
        registry.register_collector(Box::new(Quoted));
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        let row = r#"g{plain="a b",odd="c\"d\\e\nf"} 1"#;
        assert!(text.lines().any(|line| line == row), "{text}");
    }
}
