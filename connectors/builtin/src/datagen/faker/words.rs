//! Words of the providers that are lists of words, separated by a comma and a blank.

/// Name of the provider, its words.
pub(super) const WORDS: &[(&str, &str)] = &[
    (
        "address.city",
        "Amsterdam, Athens, Barcelona, Berlin, Boston, Chicago, Copenhagen, Dublin, Hamburg, Helsinki, Lisbon, London, Lyon, Madrid, Milan, Munich, Oslo, Paris, Prague, Rome, Seattle, Stockholm, Tokyo, Toronto, Vienna, Warsaw, Zurich",
    ),
    (
        "address.cityname",
        "Amsterdam, Athens, Barcelona, Berlin, Boston, Chicago, Copenhagen, Dublin, Hamburg, Helsinki, Lisbon, London, Lyon, Madrid, Paris, Rome, Seattle, Tokyo, Toronto, Vienna, Warsaw, Zurich",
    ),
    (
        "address.country",
        "Argentina, Australia, Austria, Belgium, Brazil, Canada, Chile, Denmark, Finland, France, Germany, Greece, India, Ireland, Italy, Japan, Kenya, Mexico, Netherlands, Norway, Poland, Portugal, Spain, Sweden, Switzerland, United Kingdom, United States",
    ),
    (
        "address.countrycode",
        "AR, AT, AU, BE, BR, CA, CH, CL, DE, DK, ES, FI, FR, GB, GR, IE, IN, IT, JP, KE, MX, NL, NO, PL, PT, SE, US",
    ),
    (
        "address.state",
        "Alabama, Alaska, Arizona, California, Colorado, Florida, Georgia, Illinois, Kansas, Maine, Michigan, Montana, Nevada, New York, Ohio, Oregon, Texas, Utah, Vermont, Washington, Wisconsin",
    ),
    (
        "address.stateabbr",
        "AL, AK, AZ, CA, CO, FL, GA, IL, KS, ME, MI, MT, NV, NY, OH, OR, TX, UT, VT, WA, WI",
    ),
    (
        "address.streetname",
        "Birch Lane, Bridge Street, Church Road, Elm Street, Garden Avenue, Harbour Road, High Street, Hill Road, Lake Drive, Main Street, Market Square, Mill Lane, Oak Avenue, Park Road, River Street, Station Road, West Street",
    ),
    (
        "address.timezone",
        "America/Chicago, America/Los_Angeles, America/New_York, Asia/Tokyo, Australia/Sydney, Europe/Berlin, Europe/London, Europe/Madrid",
    ),
    (
        "animal.name",
        "badger, bear, deer, fox, hare, hedgehog, lynx, otter, owl, squirrel, stork, wolf",
    ),
    (
        "beer.name",
        "Amber Ale, Bitter, Dunkel, Helles, Kölsch, Lager, Pale Ale, Pilsner, Porter, Stout, Weizen",
    ),
    (
        "beer.style",
        "Amber Ale, Bock, India Pale Ale, Lambic, Light Lager, Porter, Pilsner, Stout, Wheat Beer",
    ),
    (
        "book.genre",
        "Biography, Classic, Essay, Fable, Fantasy, History, Mystery, Poetry, Science Fiction, Tall Tale",
    ),
    (
        "book.title",
        "A Long Way Down the River, Brass and Ivory, Letters to No One, The Cartographer, The Last Lamplighter, Winter Wheat",
    ),
    (
        "cat.name",
        "Bella, Charlie, Felix, Kitty, Leo, Luna, Max, Milo, Molly, Oscar, Simba, Tiger",
    ),
    (
        "color.name",
        "black, blue, brown, cyan, green, grey, lime, magenta, orange, pink, purple, red, teal, violet, white, yellow",
    ),
    (
        "commerce.department",
        "Baby, Books, Clothing, Electronics, Games, Garden, Grocery, Health, Home, Music, Shoes, Sports, Tools, Toys",
    ),
    (
        "commerce.material",
        "Bronze, Concrete, Copper, Cotton, Glass, Granite, Leather, Linen, Marble, Paper, Plastic, Rubber, Silk, Steel, Wood, Wool",
    ),
    (
        "commerce.productname",
        "Copper Lamp, Cotton Shirt, Garden Chair, Glass Bottle, Granite Table, Leather Wallet, Linen Coat, Paper Clock, Plastic Watch, Rubber Boots, Silk Scarf, Steel Knife, Wooden Bench, Wool Hat",
    ),
    (
        "dog.name",
        "Bailey, Bella, Buddy, Charlie, Cooper, Daisy, Lucy, Max, Molly, Rocky, Sadie, Toby",
    ),
    (
        "food.dish",
        "Caesar Salad, Chili con Carne, Fish and Chips, Lasagne, Pizza, Ramen, Risotto, Souvlaki, Sushi, Tacos",
    ),
    (
        "food.fruit",
        "Apple, Apricot, Banana, Cherry, Fig, Grape, Kiwi, Lemon, Mango, Orange, Peach, Pear, Plum",
    ),
    (
        "food.ingredient",
        "Almonds, Basil, Butter, Carrot, Cheese, Chickpeas, Cream, Eggs, Flour, Garlic, Honey, Olives, Onion, Rice, Salt, Sugar, Tomato",
    ),
    (
        "food.vegetable",
        "Beetroot, Broccoli, Cabbage, Carrot, Celery, Cucumber, Leek, Lettuce, Peas, Potato, Pumpkin, Spinach",
    ),
    (
        "gameofthrones.character",
        "Arya Stark, Brienne of Tarth, Cersei Lannister, Daenerys Targaryen, Jaime Lannister, Jon Snow, Sansa Stark, Tyrion Lannister",
    ),
    (
        "harrypotter.character",
        "Albus Dumbledore, Draco Malfoy, Ginny Weasley, Harry Potter, Hermione Granger, Luna Lovegood, Minerva McGonagall, Neville Longbottom, Ron Weasley, Rubeus Hagrid, Severus Snape, Sirius Black",
    ),
    (
        "harrypotter.house",
        "Gryffindor, Hufflepuff, Ravenclaw, Slytherin",
    ),
    (
        "harrypotter.location",
        "Azkaban, Diagon Alley, Godric's Hollow, Gringotts, Hogsmeade, Hogwarts, Platform 9 3/4, The Burrow",
    ),
    (
        "harrypotter.spell",
        "Accio, Alohomora, Expecto Patronum, Expelliarmus, Finite Incantatem, Lumos, Nox, Obliviate, Petrificus Totalus, Protego, Stupefy, Wingardium Leviosa",
    ),
    (
        "lordoftherings.character",
        "Aragorn, Bilbo Baggins, Boromir, Elrond, Éowyn, Faramir, Frodo Baggins, Galadriel, Gandalf, Gimli, Gollum, Legolas, Samwise Gamgee, Sauron",
    ),
    (
        "lordoftherings.location",
        "Fangorn, Gondor, Isengard, Lothlórien, Minas Tirith, Mordor, Moria, Rivendell, Rohan, The Shire",
    ),
    (
        "pokemon.name",
        "Bulbasaur, Charmander, Eevee, Jigglypuff, Meowth, Mewtwo, Pikachu, Psyduck, Snorlax, Squirtle",
    ),
    (
        "starwars.character",
        "Chewbacca, Darth Vader, Han Solo, Lando Calrissian, Leia Organa, Luke Skywalker, Obi-Wan Kenobi, Yoda",
    ),
    (
        "stock.nsdqsymbol",
        "AAPL, ADBE, AMD, AMZN, CSCO, GOOG, INTC, MSFT, NFLX, NVDA, PEP, QCOM, SBUX, TSLA, TXN",
    ),
    (
        "stock.nysesymbol",
        "BA, CAT, DIS, F, GE, GM, IBM, JNJ, KO, MCD, NKE, PG, T, UPS, WMT, XOM",
    ),
    (
        "university.name",
        "East Harbour University, Lakeside College, North Bridge University, Oakfield Institute, Riverton University, Westmoor College",
    ),
    (
        "vehicle.make",
        "Audi, BMW, Fiat, Ford, Honda, Mazda, Nissan, Opel, Peugeot, Renault, Seat, Skoda, Tesla, Toyota, Volvo",
    ),
    (
        "weather.description",
        "Clear sky, Drizzle, Fog, Heavy rain, Light rain, Overcast, Partly cloudy, Snow, Thunderstorm, Windy",
    ),
    (
        "company.buzzword",
        "adaptive, automated, balanced, configurable, distributed, focused, integrated, modular, open, optional, scalable, secure, shared, universal",
    ),
    (
        "company.industry",
        "Accounting, Architecture, Banking, Construction, Education, Energy, Farming, Fishery, Insurance, Law, Logistics, Medicine, Mining, Music, Publishing, Retail, Shipbuilding, Textiles, Tourism",
    ),
    (
        "company.profession",
        "accountant, baker, carpenter, cook, doctor, driver, electrician, engineer, farmer, judge, nurse, pilot, plumber, sailor, teacher, translator, writer",
    ),
    ("company.suffix", "AG, GmbH, Group, Inc, LLC, Ltd, and Sons"),
    (
        "currency.code",
        "AUD, BRL, CAD, CHF, CZK, DKK, EUR, GBP, INR, JPY, MXN, NOK, PLN, SEK, USD",
    ),
    (
        "currency.name",
        "Australian Dollar, Euro, Indian Rupee, Krona, Peso, Pound Sterling, Swiss Franc, US Dollar, Yen, Zloty",
    ),
    (
        "file.extension",
        "csv, doc, gif, html, jpg, json, mp3, pdf, png, txt, xls, zip",
    ),
    (
        "file.mimetype",
        "application/json, application/pdf, application/zip, image/gif, image/jpeg, image/png, text/csv, text/html, text/plain, video/mp4",
    ),
    (
        "internet.useragent",
        "Mozilla/5.0 (Macintosh; Intel Mac OS X 14_5) Safari/605.1.15, Mozilla/5.0 (Windows NT 10.0; Win64; x64) Firefox/127.0, Mozilla/5.0 (X11; Linux x86_64) Chrome/126.0, Mozilla/5.0 (iPhone; CPU iPhone OS 17_5) Mobile/15E148",
    ),
    (
        "internet.useragentany",
        "Mozilla/5.0 (Macintosh; Intel Mac OS X 14_5) Safari/605.1.15, Mozilla/5.0 (Windows NT 10.0; Win64; x64) Firefox/127.0, Mozilla/5.0 (X11; Linux x86_64) Chrome/126.0, Mozilla/5.0 (iPhone; CPU iPhone OS 17_5) Mobile/15E148",
    ),
    (
        "job.field",
        "Accounting, Design, Education, Engineering, Finance, Legal, Marketing, Planning, Research, Sales, Security",
    ),
    (
        "job.position",
        "Administrator, Agent, Analyst, Architect, Assistant, Consultant, Director, Engineer, Manager, Officer, Specialist, Technician",
    ),
    (
        "job.seniority",
        "Chief, Junior, Lead, Principal, Senior, Trainee",
    ),
    (
        "job.title",
        "Accountant, Designer, Developer, Engineer, Librarian, Manager, Nurse, Planner, Surveyor, Teacher, Technician, Translator",
    ),
    (
        "lorem.word",
        "amet, aut, autem, corporis, cum, dolor, dolore, ea, eius, est, et, eum, facilis, id, in, ipsum, iure, lorem, magni, nam, non, nulla, odio, omnis, quam, qui, quo, rerum, sed, sit, sunt, ut, velit, vero, vitae",
    ),
    (
        "name.firstname",
        "Ada, Alan, Anna, Ben, Carla, David, Ella, Emil, Eva, Felix, Grace, Hanna, Hugo, Ida, Ivan, Jonas, Julia, Karl, Lena, Leo, Lina, Maria, Max, Mia, Nina, Noah, Nora, Oskar, Paul, Rosa, Sara, Simon, Sofia, Theo, Tom, Vera",
    ),
    (
        "name.lastname",
        "Adams, Baker, Becker, Bell, Berg, Brown, Carter, Clark, Diaz, Fischer, Garcia, Hall, Hansen, Hill, Ivanov, Jensen, Jones, King, Klein, Kowalski, Lopez, Martin, Meyer, Moore, Nilsson, Novak, Perez, Rossi, Schmidt, Silva, Smith, Suzuki, Taylor, Weber, Young",
    ),
    ("name.suffix", "DDS, II, III, Jr., MD, PhD, Sr."),
    (
        "name.title",
        "Accountant, Designer, Developer, Engineer, Librarian, Manager, Nurse, Planner, Surveyor, Teacher, Technician, Translator",
    ),
    (
        "drwho.thedoctors",
        "First Doctor, Second Doctor, Third Doctor, Fourth Doctor, Fifth Doctor, Sixth Doctor, Seventh Doctor, Eighth Doctor",
    ),
    (
        "hitchhikersguidetothegalaxy.character",
        "Arthur Dent, Ford Prefect, Marvin, Slartibartfast, Trillian, Zaphod Beeblebrox",
    ),
    (
        "hitchhikersguidetothegalaxy.location",
        "Betelgeuse, Earth, Frogstar, Islington, Magrathea, Milliways",
    ),
    (
        "hitchhikersguidetothegalaxy.starship",
        "Billion Year Bunker, Heart of Gold, Starship Bistromath, Vogon Constructor Fleet",
    ),
    (
        "rickandmorty.character",
        "Beth Smith, Birdperson, Jerry Smith, Morty Smith, Rick Sanchez, Summer Smith, Squanchy",
    ),
    (
        "rickandmorty.location",
        "Anatomy Park, Bird World, Citadel of Ricks, Dimension C-137, Gazorpazorp, Squanch",
    ),
    (
        "space.nasaspacecraft",
        "Atlantis, Challenger, Columbia, Discovery, Endeavour, Enterprise, Orion",
    ),
    (
        "space.planet",
        "Mercury, Venus, Earth, Mars, Jupiter, Saturn, Uranus, Neptune",
    ),
    (
        "space.star",
        "Aldebaran, Altair, Antares, Arcturus, Betelgeuse, Deneb, Polaris, Rigel, Sirius, Sun, Vega",
    ),
    (
        "superhero.name",
        "Ant-Man, Batman, Black Widow, Captain Marvel, Flash, Hulk, Iron Man, Spider-Man, Storm, Superman, Thor, Wonder Woman",
    ),
    (
        "superhero.power",
        "Agility, Flight, Healing, Invisibility, Magnetism, Mind Reading, Super Speed, Super Strength, Telekinesis, X-Ray Vision",
    ),
];
