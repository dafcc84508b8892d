//! Country codes.

/// ISO 3166-1, with the databases' `XK` for Kosovo, and `ZZ`.
const CODES: &str = "\
    AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR BS BT BV BW BY \
    BZ CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET FI FJ FK \
    FM FO FR GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ IR \
    IS IT JE JM JO JP KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK \
    ML MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF PG PH PK PL PM \
    PN PR PS PT PW PY QA RE RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF \
    TG TH TJ TK TL TM TN TO TR TT TV TW TZ UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS XK YE YT ZA ZM ZW ZZ";

/// The code of a country, in upper case.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct CountryCode(&'static str);

impl CountryCode {
    /// The code for an address without a country, such as a private one.
    pub(crate) const UNKNOWN: Self = Self("ZZ");

    pub(crate) fn new(text: &[u8]) -> Option<Self> {
        CODES
            .split(' ')
            .find(|code| code.as_bytes().eq_ignore_ascii_case(text))
            .map(Self)
    }

    /// Parses the code of a setting.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Self::new(text.as_bytes()).ok_or_else(|| match text.to_ascii_uppercase().as_str() {
            "UK" => "the code of the United Kingdom is `GB`".to_owned(),
            "EU" => "`EU` is not a country; list the codes of its members, such as `DE`".to_owned(),
            other => format!("`{other}` is not a country code of ISO 3166, such as `DE`"),
        })
    }

    pub(crate) fn as_str(self) -> &'static str {
        self.0
    }
}
